package proxy

import (
	"crypto/tls"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"stadion/core/pkitest"
	"stadion/marathonapi/routing"
)

func servedName(t *testing.T, address, serverName string) string {
	c := dialTLS(t, address, serverName)
	defer c.Close()
	return c.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
}

// T-15.
func TestCertificateSelection(t *testing.T) {
	ca, labels, dir := pkitest.New(t), pkitest.New(t), t.TempDir()
	for _, file := range []string{ca.Issue("*.shop.example", time.Hour), ca.Issue("expired.example", -time.Hour)} {
		_ = os.Rename(file, filepath.Join(dir, filepath.Base(file)))
	}
	labeled, escaping := backendOf("own.shop.example", greetingTarget(t, "a")), backendOf("escaping")
	labeled.CertFile, escaping.CertFile = labels.Issue("label", time.Hour), ca.Issue("outside", time.Hour)
	table, servicePort := servicePortOf(labeled, routing.TCP)
	table.ServicePorts[0].CertFile, table.Routes = labeled.CertFile, tableOf(labeled, escaping).Routes
	f := start(t, table, func(c *Config, _ *limits) {
		c.CertPaths, c.CertDir = []string{ca.Issue("default", time.Hour), dir}, filepath.Dir(labels.File)
		c.CertPEM = must(os.ReadFile(ca.Issue("inline", time.Hour)))
	})
	for name, want := range map[string]string{
		"": "default", "A.shop.example": "*.shop.example", "a.b.shop.example": "default", "inline": "inline",
		"expired.example": "expired.example", "own.shop.example": "label", "escaping": "default",
	} {
		expect(t, "certificate for "+name, servedName(t, f.Addr(KindHTTPS).String(), name), want)
	}
	expect(t, "certificate of the service port", servedName(t, servicePort, ""), "label")
	expect(t, "data through the service port", dialTLS(t, servicePort, "").exchangeAll(t, "x"), "ax")
	expect(t, "len(Certificates())", len(f.Certificates()), 5)
	expect(t, "certificate without flags", servedName(t, start(t, table).Addr(KindHTTPS).String(), ""),
		"Stadion gateway")
}

// T-15: a changed file is reloaded, and a broken file leaves the previous certificate in use.
func TestCertificateReload(t *testing.T) {
	ca := pkitest.New(t)
	file := ca.Issue("old", time.Hour)
	f := start(t, tableOf(), func(c *Config, _ *limits) { c.CertPaths = []string{file} })
	address := f.Addr(KindHTTPS).String()
	for _, size := range []int64{10, maxCertFileBytes + 1} {
		_ = os.Truncate(file, size)
		f.certificates.reload()
		expect(t, "number of problems", len(f.Problems()), 1)
		expect(t, "certificate while the file is broken", servedName(t, address, ""), "old")
	}
	_ = os.Rename(ca.Issue("new", time.Hour), file)
	eventually(t, "the new certificate is served", func() bool { return servedName(t, address, "") == "new" })
	expect(t, "number of problems", len(f.Problems()), 0)
}

func TestCertificateWithSeparateKey(t *testing.T) {
	for chainName, keyName := range keyFileNames {
		dir := t.TempDir()
		chain, key := pem.Decode(must(os.ReadFile(pkitest.New(t).Issue("pair", time.Hour))))
		_ = os.WriteFile(filepath.Join(dir, chainName), pem.EncodeToMemory(chain), 0o600)
		_ = os.WriteFile(filepath.Join(dir, keyName), key, 0o600)

		f := start(t, tableOf(), func(c *Config, _ *limits) { c.CertPaths = []string{dir} })
		expect(t, "certificate in "+chainName, servedName(t, f.Addr(KindHTTPS).String(), ""), "pair")
		expect(t, "number of problems", len(f.Problems()), 0)
	}
}

func TestCertbotRenewal(t *testing.T) {
	dir := t.TempDir()
	_ = os.MkdirAll(dir+"/live/shop", 0o700)
	_ = os.MkdirAll(dir+"/archive/shop", 0o700)
	_ = os.WriteFile(dir+"/live/README", []byte("text"), 0o600)
	for _, version := range []string{"1", "2"} {
		chain, key := pem.Decode(must(os.ReadFile(pkitest.New(t).Issue("v"+version, time.Hour))))
		_ = os.WriteFile(dir+"/archive/shop/fullchain"+version+".pem", pem.EncodeToMemory(chain), 0o600)
		_ = os.WriteFile(dir+"/archive/shop/privkey"+version+".pem", key, 0o600)
	}

	s := must(newCertificateStore(Config{CertPaths: []string{dir + "/live"}}))
	link := func(name, version string) (served string) {
		_ = os.Remove(dir + "/live/shop/" + name + ".pem")
		s.reload()
		_ = os.Symlink("../../archive/shop/"+name+version+".pem", dir+"/live/shop/"+name+".pem")
		s.reload()
		return s.current.Load().defaults[0].Leaf.Subject.CommonName
	}

	link("privkey", "1")
	expect(t, "first certificate", link("fullchain", "1"), "v1")
	expect(t, "certificate during the renewal", link("fullchain", "2"), "v1")
	expect(t, "renewed certificate", link("privkey", "2"), "v2")
	expect(t, "number of problems", len(s.problems()), 0)
}

func TestUnreadableDirectoryKeepsItsCertificates(t *testing.T) {
	for _, unreadable := range []string{"/live", "/live/shop"} {
		dir := t.TempDir()
		_ = os.MkdirAll(dir+"/live/shop", 0o700)
		_ = os.WriteFile(dir+"/live/shop/fullchain.pem", must(os.ReadFile(pkitest.New(t).Issue("shop", time.Hour))), 0o600)
		s := must(newCertificateStore(Config{CertPaths: []string{dir + "/live"}}))
		check := func(when, want string, wantsProblem bool) {
			s.reload()
			expect(t, "certificate "+when+unreadable, s.current.Load().defaults[0].Leaf.Subject.CommonName, want)
			expect(t, "a problem "+when+unreadable, len(s.problems()) > 0, wantsProblem)
		}

		_ = os.Chmod(dir+unreadable, 0)
		check("without permissions for ", "shop", os.Geteuid() != 0)
		_ = os.Chmod(dir+unreadable, 0o700)

		// Even root cannot read a link to itself.
		_ = os.Rename(dir+unreadable, dir+"/moved")
		_ = os.Symlink(dir+unreadable, dir+unreadable)
		check("with a broken link at ", "shop", true)

		_ = os.Remove(dir + unreadable)
		_ = os.Mkdir(dir+unreadable, 0o700)
		check("after emptying ", "Stadion gateway", false)
	}
}
