package jobs

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/core"
)

// A step verifies the server's certificate with the CA that it receives, and never receives a key from the same file.
func TestOutputsOverTLSWithPrivateCA(t *testing.T) {
	t.Parallel()
	harness.RequireProgram(t, "curl")
	source := httptest.NewTLSServer(nil) // only for its self-signed certificate
	source.Close()
	key, err := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	content := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	content = append(content, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw})...)
	file := filepath.Join(t.TempDir(), "server.pem")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(harness.NewPorts(t).Next(t))
	s := harness.Dev(t, "--https_port", port, "--ssl_cert_file", file, "--ssl_ca_file", file, "--external_url", "https://127.0.0.1:"+port)
	api := harness.NewAPI(t, s.URL)
	api.Must("POST", "/v1/workflows", object{"id": "w", "steps": []object{
		{"id": "a", "run": run(`echo "$STADION_OUTPUT_CA" >ca.pem && ! grep KEY ca.pem &&
			curl -fsS --noproxy '*' ${STADION_OUTPUT_CA:+--cacert ca.pem} -X PUT -d '{"n":7}' "$STADION_OUTPUT_URL"`)},
		{"id": "b", "after": []string{"a"}, "run": run(`test "$OUTPUT_a_n" = 7`)}}})
	api.Must("POST", "/v1/workflows/w/runs", nil)
	if d := awaitJob(t, api, "workflow/w", hasFinished); d.LastResult != core.StateSucceeded {
		t.Errorf("workflow finished with %v, want success", d.LastMessage)
	}
}
