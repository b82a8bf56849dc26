package migration

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
)

// runAsJava is the process of a Marathon on a machine. It takes its settings as Marathon does, saves them for the test, listens
// where they say, and passes all requests to the stand-in in the test process. It never returns.
func runAsJava() {
	settings := map[string]string{}
	for _, variable := range os.Environ() {
		key, value, _ := strings.Cut(variable, "=")
		if name, isFlag := strings.CutPrefix(strings.ToLower(key), "marathon_"); isFlag {
			settings[strings.TrimPrefix(name, "cmd_")] = cmp.Or(value, "true")
		}
	}

	name := ""
	for _, arg := range os.Args[slices.Index(os.Args, "mesosphere.marathon.Main")+1:] {
		if next, isFlag := strings.CutPrefix(arg, "--"); isFlag {
			name, arg = next, "true"
		}
		settings[name] = arg
	}

	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	files := "/shared/" + settings["hostname"]
	encoded, err := json.Marshal(settings)
	check(err)
	check(os.WriteFile(files+".json", encoded, 0o644))

	backend, err := os.ReadFile(files + ".backend")
	check(err)
	proxy := &httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: string(backend)})
	}}

	if settings["disable_http"] == "" {
		go func() { check(http.ListenAndServe(net.JoinHostPort(settings["http_address"], "8080"), proxy)) }()
	}
	if keystore := cmp.Or(settings["ssl_keystore_path"], os.Getenv("MESOSPHERE_KEYSTORE_PATH")); keystore != "" {
		// The keystore has the same certificate as the PEM file.
		_, err := os.ReadFile(keystore)
		check(err)
		pair, err := tls.LoadX509KeyPair(files+".pem", files+".pem")
		check(err)

		address := net.JoinHostPort(settings["https_address"], cmp.Or(settings["https_port"], "8443"))
		server := &http.Server{Addr: address, Handler: proxy, TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}}}
		check(server.ListenAndServeTLS("", ""))
	}
	select {}
}
