package main

import (
	"archive/tar"
	"archive/zip"
	"crypto/x509"
	"errors"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// must returns value, and panics if err is not nil.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// runRelease runs the tool on placeholder binaries, each of which contains the name of its platform.
func runRelease(t *testing.T, output string, flags ...string) error {
	t.Helper()
	args := append([]string{"-source", "../..", "-output", output, "-version", "1.2.3+abc"}, flags...)
	for _, platform := range []string{"linux/amd64", "linux/arm64", "darwin/arm64", "windows/amd64"} {
		path := filepath.Join(t.TempDir(), "binary")
		if err := os.WriteFile(path, []byte(platform), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, platform+"="+path)
	}
	return run(args)
}

// buildRelease is like runRelease, but fails the test on an error. It returns the output directory.
func buildRelease(t *testing.T, flags ...string) string {
	t.Helper()
	output := t.TempDir()
	if err := runRelease(t, output, flags...); err != nil {
		t.Fatalf("release %q: %v", flags, err)
	}
	return output
}

func runIn(t *testing.T, directory, program string, args ...string) string {
	t.Helper()
	command := exec.Command(program, args...)
	command.Dir = directory
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("running %s %q: %v\n%s", program, args, err, output)
	}
	return string(output)
}

func TestChecksumsCoverAllArtifacts(t *testing.T) {
	verified := runIn(t, buildRelease(t), "sha256sum", "--check", checksumFile)
	want := []string{chartFile, "_darwin_arm64.tar.gz", "_windows_amd64.zip"}
	for _, extension := range []string{".tar.gz", ".deb", ".rpm", ".oci.tar"} {
		want = append(want, "_linux_amd64"+extension, "_linux_arm64"+extension)
	}
	for _, suffix := range want {
		if !strings.Contains(verified, suffix+": OK\n") {
			t.Errorf("sha256sum --check printed\n%s\nwant a verified file that ends with %s", verified, suffix)
		}
	}
}

func TestReleaseIsReproducible(t *testing.T) {
	first := must(os.ReadFile(filepath.Join(buildRelease(t), checksumFile)))
	second := must(os.ReadFile(filepath.Join(buildRelease(t), checksumFile)))
	if !slices.Equal(first, second) {
		t.Errorf("checksums of two releases differ:\n%s\n%s", first, second)
	}
}

func TestArchivesContainTheirBinary(t *testing.T) {
	output := buildRelease(t, "-artifacts", "archive")
	runIn(t, output, "tar", "xzf", "stadion_1.2.3+abc_darwin_arm64.tar.gz")
	program := filepath.Join(output, "stadion_1.2.3+abc_darwin_arm64/stadion")
	if data, mode := must(os.ReadFile(program)), must(os.Stat(program)).Mode(); string(data) != "darwin/arm64" || mode&0o100 == 0 {
		t.Errorf("%s contains %q with mode %v, want the executable for darwin/arm64", program, data, mode)
	}
	archive := must(zip.OpenReader(filepath.Join(output, "stadion_1.2.3+abc_windows_amd64.zip")))
	defer archive.Close()
	notices := string(must(fs.ReadFile(archive, "stadion_1.2.3+abc_windows_amd64/"+noticesFile)))
	if !strings.Contains(notices, "github.com/spf13/cobra") || !strings.Contains(notices, "Apache License") {
		t.Errorf("%s = %.200q, want the license of cobra", noticesFile, notices)
	}
	if data := must(fs.ReadFile(archive, "stadion_1.2.3+abc_windows_amd64/stadion.exe")); string(data) != "windows/amd64" {
		t.Errorf("stadion.exe contains %q, want the binary for windows/amd64", data)
	}
}

// checkImage checks that an image is valid, runs the platform's binary without root, and has CA certificates (S11).
func checkImage(t *testing.T, image v1.Image, arch string) {
	t.Helper()
	if err := validate.Image(image); err != nil {
		t.Errorf("validate.Image() = %v, want nil", err)
	}
	config := must(image.ConfigFile())
	if config.Architecture != arch || config.Config.User != "65532:65532" {
		t.Errorf("image has architecture %q and user %q, want %q and 65532:65532", config.Architecture, config.Config.User, arch)
	}
	contents := mutate.Extract(image)
	defer contents.Close()
	files := map[string][]byte{}
	for archive := tar.NewReader(contents); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		files["/"+must(header, err).Name] = must(io.ReadAll(archive))
	}
	if got := string(files[config.Config.Entrypoint[0]]); got != "linux/"+arch {
		t.Errorf("entrypoint contains %q, want the binary for linux/%s", got, arch)
	}
	if !x509.NewCertPool().AppendCertsFromPEM(files["/etc/ssl/certs/ca-certificates.crt"]) {
		t.Error("image has no CA certificates")
	}
}

const chartFile = "stadion-1.2.3+abc.tgz"

// chartImage returns the image that the chart names.
func chartImage(t *testing.T, output string) string {
	t.Helper()
	chart := runIn(t, output, "tar", "xzOf", chartFile, "stadion/Chart.yaml")
	return regexp.MustCompile(`(?m)^  stadion\.io/image: "(\S+)"`).FindStringSubmatch(chart)[1]
}

func TestChartHasTheVersionOfTheRelease(t *testing.T) {
	output := buildRelease(t, "-artifacts", "chart")
	chart := runIn(t, output, "tar", "xzOf", chartFile, "stadion/Chart.yaml", "stadion/templates/_helpers.tpl")
	for _, want := range []string{`version: "1.2.3+abc"`, `appVersion: "1.2.3+abc"`} {
		if !strings.Contains(chart, "\n"+want+"\n") {
			t.Errorf("Chart.yaml lacks the line %s:\n%.500s", want, chart)
		}
	}
}

func TestImageArchiveHasBothFormats(t *testing.T) {
	output := buildRelease(t, "-artifacts", "image,chart")
	archive := filepath.Join(output, "stadion_1.2.3+abc_linux_arm64.oci.tar")
	tag := must(name.NewTag(chartImage(t, output)))
	if want := "stadion:1.2.3_abc"; tag.String() != want {
		t.Errorf("chart names the image %s, want %s", tag, want)
	}
	checkImage(t, must(tarball.ImageFromPath(archive, &tag)), "arm64")

	directory := t.TempDir()
	runIn(t, directory, "tar", "xf", archive)
	index := must(layout.ImageIndexFromPath(directory))
	checkImage(t, must(index.Image(must(index.IndexManifest()).Manifests[0].Digest)), "arm64")
}

func TestPushWritesChartThatNamesTheImage(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	repository := server.Listener.Addr().String() + "/team/stadion"
	for image, wantTag := range map[string]string{repository: repository + ":1.2.3_abc", repository + ":edge": repository + ":edge"} {
		reference := chartImage(t, buildRelease(t, "-artifacts", "push", "-image", image))
		if want := wantTag + "@" + must(remote.Head(must(name.NewTag(wantTag)))).Digest.String(); reference != want {
			t.Errorf("chart names the image %s, want %s", reference, want)
		}
		for _, arch := range []string{"amd64", "arm64"} {
			platform := remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch})
			checkImage(t, must(remote.Image(must(name.ParseReference(reference)), platform)), arch)
		}
	}
}

func TestRejectedPushWritesNoChart(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	output := t.TempDir()
	err := runRelease(t, output, "-artifacts", "push", "-image", server.Listener.Addr().String()+"/stadion")
	if entries := must(os.ReadDir(output)); err == nil || len(entries) > 0 {
		t.Errorf("push returned %v and wrote %v, want an error and no files", err, entries)
	}
}

func TestInvalidFlags(t *testing.T) {
	for flag, want := range map[string]string{
		"-version=v1.2.3":   "invalid version",
		"-version=unknown":  "invalid version",
		"-image=My Image":   "invalid image name",
		"-artifacts=msi":    "unknown artifact",
		"linux=bin/stadion": "invalid argument",
	} {
		if err := runRelease(t, t.TempDir(), flag); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("release %s returned %v, want an error with %q", flag, err, want)
		}
	}
}
