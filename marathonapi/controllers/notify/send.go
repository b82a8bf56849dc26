package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"

	"stadion/core"
	"stadion/core/outbound"
)

const maxRedirects = 5

// webhookClient pauses each URL separately, because the webhooks of one service have their own rate limits.
var webhookClient = &http.Client{
	Transport:     &outbound.Transport{Next: http.DefaultTransport, IsPerURL: true},
	CheckRedirect: checkRedirect,
}

// checkRedirect follows only redirects that repeat the POST request. Other redirects would turn the request into a GET,
// and a successful GET does not mean that the message was delivered.
func checkRedirect(next *http.Request, previous []*http.Request) error {
	if next.Method != http.MethodPost || len(previous) > maxRedirects {
		return http.ErrUseLastResponse
	}
	next.Header.Del("Referer") // The Referer header would reveal the webhook's URL.
	return nil
}

// PostJSON makes one attempt to post a payload, with a timeout of 10 seconds. The credentials are empty or have the form
// user:password. The URL of a webhook is a secret, so an error contains no part of the URL or of the response.
func PostJSON(ctx context.Context, url, credentials string, payload any) error {
	body, err := core.EncodeJSON(payload)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return errors.New("invalid URL")
	}
	req.Header.Set("Content-Type", "application/json")
	if user, password, ok := strings.Cut(credentials, ":"); ok {
		req.SetBasicAuth(user, password)
	}

	res, err := webhookClient.Do(req)
	if err != nil {
		return redactError(err)
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("unexpected response status %d %s", res.StatusCode, http.StatusText(res.StatusCode))
	}
	return nil
}

// redactError returns the cause of a failed request without the URL, the host name or any text from the server.
func redactError(err error) error {
	if pause, ok := errors.AsType[*outbound.PauseError](err); ok {
		return pause
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("cannot resolve the host name")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("cannot verify the server's certificate")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no response within %v", sendTimeout)
	}
	return errors.New("the server sent no valid HTTP response")
}

// SendMail makes one attempt to send a plain text message through the configured SMTP server, with a timeout of 10
// seconds.
func SendMail(ctx context.Context, cfg Config, to, subject, text string) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return (&Notifier{cfg: cfg}).sendMail(ctx, &Message{Subject: subject, Text: text}, to)
}
