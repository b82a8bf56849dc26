package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"strings"

	"github.com/wneessen/go-mail"
)

func newChatSender(url string) func(context.Context, *Message, string) error {
	return func(ctx context.Context, msg *Message, _ string) error {
		return PostJSON(ctx, url, "", map[string]string{"text": msg.Subject + ": " + msg.Text})
	}
}

func (n *Notifier) sendHTTP(ctx context.Context, msg *Message, to string) error {
	fields := map[string]string{}
	maps.Copy(fields, msg.Fields)
	fields["subject"] = msg.Subject
	fields["message"] = msg.Text
	fields["to"] = to
	return PostJSON(ctx, n.cfg.URL, n.cfg.Credentials, fields)
}

func (n *Notifier) sendMail(ctx context.Context, msg *Message, owner string) error {
	if !strings.Contains(owner, "@") { // The owner is empty or is a name rather than an email address.
		return nil
	}

	message := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(message.From(n.cfg.MailFrom), message.To(owner)); err != nil {
		return err
	}
	message.Subject(msg.Subject)
	message.SetBodyString(mail.TypeTextPlain, msg.Text)

	client, err := n.newMailClient(ctx)
	if err != nil {
		return err
	}
	err = client.DialAndSendWithContext(ctx, message)
	if message.IsDelivered() {
		return nil // A failure to close the session must not cause a second delivery.
	}
	return err
}

// newMailClient returns an SMTP client whose connection is closed when ctx is done. It uses STARTTLS if the server offers it.
func (n *Notifier) newMailClient(ctx context.Context) (*mail.Client, error) {
	host, _, _ := net.SplitHostPort(n.cfg.MailServer)
	// Without a password or required TLS, the alternative to an unverified connection is plain text (RFC 7435). Local relays
	// usually have a self-signed certificate.
	tlsConfig := &tls.Config{ServerName: host, InsecureSkipVerify: !n.cfg.MailTLS && n.cfg.MailUser == ""}

	dial := func(dialCtx context.Context, network, _ string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(dialCtx, network, n.cfg.MailServer)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		if n.cfg.MailTLS {
			return tls.Client(conn, tlsConfig), nil
		}
		return conn, nil
	}

	options := []mail.Option{mail.WithDialContextFunc(dial), mail.WithTLSConfig(tlsConfig), mail.WithTLSPolicy(mail.TLSOpportunistic)}
	if n.cfg.MailUser != "" {
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthPlain),
			mail.WithUsername(n.cfg.MailUser), mail.WithPassword(n.cfg.MailPassword))
	}
	return mail.NewClient(cmp.Or(host, "localhost"), options...)
}
