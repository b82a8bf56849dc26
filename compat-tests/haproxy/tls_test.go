package haproxy

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"strings"

	"stadion/compat-tests/harness"
)

// getOverTLS sends a request to an address and returns the summary of the response.
func (s *side) getOverTLS(address string, config *tls.Config, headers string) string {
	return s.dialTLS(address, config).send(s.request("GET", "/", headers, "")).readResponse().summary()
}

// tlsCells compares the termination of TLS, and TLS to the app.
func tlsCells() []cell {
	offer := func(name string, config *tls.Config) cell {
		return cell{name: "tls/" + name, want: "accepted", measure: func(s *side) string {
			config := config.Clone()
			config.InsecureSkipVerify = true
			return describeHandshake(s.handshake(s.https, config).HandshakeComplete)
		}}
	}
	offerOld := func(name, want string, version, suite uint16) cell {
		return cell{name: "tls/" + name, want: want, measure: func(s *side) string {
			const handshakeRecord = 22
			kind, _ := s.dial(s.https).send(clientHello(version, suite)).reader.ReadByte()
			return describeHandshake(kind == handshakeRecord)
		}}
	}
	cipher := func(name, want string, suite uint16) cell {
		return offerOld("cipher "+name, want, tls.VersionTLS12, suite)
	}
	withName := func(name string) func(*side) string {
		return func(s *side) string {
			s.serve(0, respondOK)
			return s.getOverTLS(s.https, &tls.Config{ServerName: name, InsecureSkipVerify: true}, "")
		}
	}

	return []cell{
		offerOld("version 1.0", "rejected", tls.VersionTLS10, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA),
		offerOld("version 1.1", "rejected", tls.VersionTLS11, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA),
		offer("version 1.2", &tls.Config{MaxVersion: tls.VersionTLS12}),
		offer("version 1.3", &tls.Config{MinVersion: tls.VersionTLS13}),
		offer("curve P-384", &tls.Config{CurvePreferences: []tls.CurveID{tls.CurveP384}}),
		offer("unknown protocol", &tls.Config{NextProtos: []string{"spdy/3"}}),
		offer("protocol of HTTP 1.0", &tls.Config{NextProtos: []string{"http/1.0"}}),
		cipher("ECDHE-RSA-AES128-GCM-SHA256", "accepted", tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256),
		cipher("ECDHE-RSA-AES256-GCM-SHA384", "accepted", tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384),
		cipher("ECDHE-RSA-CHACHA20-POLY1305", "accepted", tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256),
		cipher("ECDHE-RSA-AES128-SHA256", "accepted", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256),
		cipher("ECDHE-RSA-AES256-SHA384", "accepted", 0xc028),
		cipher("AES128-GCM-SHA256", "accepted", tls.TLS_RSA_WITH_AES_128_GCM_SHA256),
		cipher("ECDHE-RSA-AES128-SHA", "rejected", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA),
		cipher("AES128-SHA", "rejected", tls.TLS_RSA_WITH_AES_128_CBC_SHA),

		{name: "tls/forwarded headers", want: publicAddress + " | https | PORT", measure: func(s *side) string {
			s.serveHeaders("X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Port")
			return s.from(publicAddress).getOverTLS(s.https, s.tlsConfig(), "")
		}},
		{name: "tls/no server name", want: "ok", measure: withName("")},
		{name: "tls/unknown server name", want: "ok", measure: withName("unknown.example")},
		{name: "tls/unknown host", want: "ok", measure: func(s *side) string {
			s.serve(0, respondOK)
			return s.dialTLS(s.https, s.tlsConfig()).send("GET / HTTP/1.1\r\nHost: unknown.example\r\n\r\n").readResponse().summary()
		}},
		{name: "tls/session tickets", want: "resumed: false", measure: func(s *side) string {
			s.serve(0, respondOK)
			config := s.tlsConfig()
			config.MaxVersion, config.ClientSessionCache = tls.VersionTLS12, tls.NewLRUClientSessionCache(1)
			s.getOverTLS(s.https, config, "")
			return fmt.Sprint("resumed: ", s.handshake(s.https, config).DidResume)
		}},
		{name: "tls/plain request", want: "served: false", measure: func(s *side) string {
			s.serve(0, respondOK)
			return fmt.Sprint("served: ", s.dial(s.https).send(s.request("GET", "/", "", "")).readResponse().status() == "200")
		}},
		{name: "tls/half-closed POST", want: "ok", measure: func(s *side) string {
			s.serve(0, func(p *peer, request *message) {
				p.isClosedSoon()
				respondOK(p, request)
			})
			return s.dialTLS(s.https, s.tlsConfig()).send(s.request("POST", "/", "", "seat=12")).closeWrite().readResponse().summary()
		}},
		{name: "tls/WebSocket", want: "echoed", measure: func(s *side) string { return s.echoOverWebSocket("wss", 0) }},
		{name: "tls/service port", app: settings{hasCert: true}, want: "https | PORT", measure: func(s *side) string {
			s.serveHeaders("X-Forwarded-Proto", "X-Forwarded-Port")
			return s.getOverTLS(s.service, s.tlsConfig(), "")
		}},
		{name: "tls/to the app", app: settings{serverOptions: "ssl verify none"}, want: "ok", measure: func(s *side) string {
			config := s.serverTLSConfig()
			s.accept(0, func(p *peer) { s.newPeer(tls.Server(p.Conn, config)).serveRequests(respondOK) })
			return s.call("POST", "/").summary()
		}},
	}
}

// handshake returns the state of a new connection, which is empty if the handshake fails.
func (s *side) handshake(address string, config *tls.Config) tls.ConnectionState {
	conn := s.dialTLS(address, config).Conn.(*tls.Conn)
	if conn.Handshake() != nil {
		return tls.ConnectionState{}
	}
	return conn.ConnectionState()
}

func (s *side) serverTLSConfig() *tls.Config {
	certificate, err := tls.LoadX509KeyPair(s.certificate, s.certificate)
	harness.NoError(s.t, err)
	return &tls.Config{Certificates: []tls.Certificate{certificate}}
}

func describeHandshake(isAccepted bool) string {
	if isAccepted {
		return "accepted"
	}
	return "rejected"
}

// clientHello returns the first record of a client that offers one cipher suite (RFC 5246, section 7.4.1.2). Unlike a library, it can
// offer obsolete versions and suites.
func clientHello(version, suite uint16) string {
	number := func(n uint16) string { return string(binary.BigEndian.AppendUint16(nil, n)) }
	withLength := func(data string) string { return number(uint16(len(data))) + data }
	extension := func(kind, value uint16) string { return number(kind) + withLength(withLength(number(value))) }

	const supportedGroups, signatureAlgorithms, noSession, noCompression = 10, 13, "\x00", "\x01\x00"
	hello := number(version) + strings.Repeat("r", 32) + noSession + withLength(number(suite)) + noCompression +
		withLength(extension(supportedGroups, uint16(tls.CurveP256))+extension(signatureAlgorithms, uint16(tls.PKCS1WithSHA256)))
	return "\x16" + number(tls.VersionTLS10) + withLength("\x01\x00"+withLength(hello))
}
