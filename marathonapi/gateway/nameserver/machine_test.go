package nameserver

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stadion/core/atomicfile"
)

func TestFollowsResolvConf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "resolv.conf")
	s := startServer(t, Config{}, nil)
	s.config.ResolvConf = path

	for _, step := range []struct{ server, want string }{
		{startUpstream(t, replyWith("a.example. 600 A 192.0.2.1")), "192.0.2.1"},
		{startUpstream(t, replyWith("a.example. 600 A 192.0.2.2")), "192.0.2.2"},
		{s.Addrs()[0].String(), "192.0.2.2"},
	} {
		if err := atomicfile.Write(path, []byte("nameserver "+step.server+"\n")); err != nil {
			t.Fatal(err)
		}
		s.reloadResolvConf()
		checkAnswers(t, s, map[string]string{"A a.example": step.want})
	}
}

func TestDetectsMesosDNS(t *testing.T) {
	for resolvesEverything, want := range map[bool]string{false: "192.0.2.1", true: "NXDOMAIN SOA"} {
		upstream := startUpstream(t, func(request *dns.Msg) *dns.Msg {
			name := request.Question[0].Name
			if strings.HasPrefix(name, "gateway-") && !resolvesEverything {
				return new(dns.Msg).SetRcode(request, dns.RcodeNameError)
			}
			return replyWith(name + " 60 A 192.0.2.1")(request)
		})

		s := startServer(t, Config{Resolvers: []string{upstream}}, newTestTable())
		s.detectMesosDNS()
		checkAnswers(t, s, map[string]string{"A broker.kafka.mesos": want})
	}
}

func TestSelfTestNeedsThisServerButNoUpstream(t *testing.T) {
	s := startServer(t, Config{Resolvers: []string{"127.0.0.1:1"}}, newTestTable())
	other := startServer(t, Config{}, newTestTable())
	for addr, want := range map[netip.AddrPort]bool{s.Addrs()[0]: true, other.Addrs()[0]: false} {
		if err := s.checkAddress(addr); (err == nil) != want {
			t.Errorf("checkAddress(%s) = %v, want success: %t", addr, err, want)
		}
	}
}
