// Command release packages compiled stadion binaries. "make release" and "make image" run it from the root of the
// repository. It is a separate module, so that its dependencies stay out of the product.
//
//	release -version 0.1.0 -artifacts archive,deb linux/amd64=bin/stadion darwin/arm64=bin/client
//
// Each argument names a platform and its binary. Packages and images are built only for Linux. The output depends only
// on the input files and on SOURCE_DATE_EPOCH, which sets all timestamps.
package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
)

const checksumFile = "SHA256SUMS"

// binary is a compiled stadion for one platform.
type binary struct {
	os, arch string // GOOS and GOARCH
	path     string
	notices  []byte // licenses of the modules in the binary
}

// release holds the inputs of all artifacts.
type release struct {
	version  string // semantic version without a leading "v"
	source   string // root of the repository
	output   string // directory for the artifacts
	image    name.Tag
	modTime  time.Time
	binaries []binary
}

// builders maps each value of -artifacts to the function that creates those artifacts.
var builders = map[string]func(*release) error{
	"archive": (*release).writeArchives,
	"deb":     (*release).writeDebs,
	"rpm":     (*release).writeRPMs,
	"image":   (*release).writeImages,
	"chart":   func(r *release) error { return r.writeChart(r.image.String()) },
	"push":    (*release).pushImage,
}

var semanticVersion = regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?(\+[0-9A-Za-z.]+)?$`)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	r := &release{}
	flags := flag.NewFlagSet("release", flag.ExitOnError)
	flags.StringVar(&r.version, "version", "", "Version of the release, such as 0.1.0")
	flags.StringVar(&r.source, "source", ".", "Root directory of the repository")
	flags.StringVar(&r.output, "output", "dist", "Directory for the artifacts")
	image := flags.String("image", "", "Name of the image (default stadion); the tag defaults to the version")
	artifacts := flags.String("artifacts", "archive,deb,rpm,image,chart",
		"Artifacts to create; push uploads the image and writes a chart that names it")
	if err := flags.Parse(args); err != nil {
		return err
	}

	if err := r.configure(cmp.Or(*image, "stadion"), flags.Args()); err != nil {
		return err
	}
	if err := os.MkdirAll(r.output, 0o755); err != nil {
		return err
	}

	for artifact := range strings.SplitSeq(*artifacts, ",") {
		build, ok := builders[artifact]
		if !ok {
			return fmt.Errorf("unknown artifact %q in -artifacts", artifact)
		}
		if err := build(r); err != nil {
			return fmt.Errorf("%s: %w", artifact, err)
		}
	}
	return r.writeChecksums()
}

// configure validates the version and sets the image name, the timestamp and the binaries.
func (r *release) configure(image string, binaries []string) (err error) {
	if !semanticVersion.MatchString(r.version) {
		return fmt.Errorf("invalid version %q; use a semantic version such as 0.1.0 or 0.2.0-rc.1", r.version)
	}

	if !strings.Contains(image[strings.LastIndex(image, "/")+1:], ":") {
		image += ":" + strings.ReplaceAll(r.version, "+", "_") // A tag cannot contain "+".
	}
	if r.image, err = name.NewTag(image); err != nil {
		return fmt.Errorf("invalid image name: %w", err)
	}

	// The default is 1980-01-01, the earliest date that a zip file can represent.
	seconds, err := strconv.ParseInt(cmp.Or(os.Getenv("SOURCE_DATE_EPOCH"), "315532800"), 10, 64)
	if err != nil {
		return fmt.Errorf("invalid SOURCE_DATE_EPOCH: %w", err)
	}
	r.modTime = time.Unix(seconds, 0).UTC()

	for _, arg := range binaries {
		platform, path, hasPath := strings.Cut(arg, "=")
		goos, goarch, hasArch := strings.Cut(platform, "/")
		if !hasPath || !hasArch {
			return fmt.Errorf("invalid argument %q; use OS/ARCH=FILE", arg)
		}

		notices, err := r.collectNotices(goos)
		if err != nil {
			return err
		}
		r.binaries = append(r.binaries, binary{os: goos, arch: goarch, path: path, notices: notices})
	}
	if len(r.binaries) == 0 {
		return errors.New("no binaries were given; add arguments of the form OS/ARCH=FILE")
	}
	return nil
}

// servers returns the binaries that contain the server.
func (r *release) servers() (servers []binary) {
	for _, b := range r.binaries {
		if b.os == "linux" {
			servers = append(servers, b)
		}
	}
	return servers
}

// baseName returns the name of a platform's artifacts without an extension.
func (r *release) baseName(b binary) string {
	return fmt.Sprintf("stadion_%s_%s_%s", r.version, b.os, b.arch)
}

// packagingPath returns the path of a file in the packaging directory.
func (r *release) packagingPath(name string) string {
	return filepath.Join(r.source, "cmd/stadion/packaging", name)
}

// writeArtifact creates a file in the output directory. It removes the file if write fails.
func (r *release) writeArtifact(name string, write func(io.Writer) error) error {
	path := filepath.Join(r.output, name)
	out, err := os.Create(path)
	if err != nil {
		return err
	}

	if err := errors.Join(write(out), out.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(path))
	}
	fmt.Println(path)
	return nil
}

// writeChecksums lists all files of the output directory in the format of sha256sum.
func (r *release) writeChecksums() error {
	entries, err := os.ReadDir(r.output)
	if err != nil {
		return err
	}

	return r.writeArtifact(checksumFile, func(w io.Writer) error {
		for _, entry := range entries {
			if entry.Name() == checksumFile || entry.IsDir() {
				continue
			}
			data, err := os.ReadFile(filepath.Join(r.output, entry.Name()))
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintf(w, "%x  %s\n", sha256.Sum256(data), entry.Name()); err != nil {
				return err
			}
		}
		return nil
	})
}
