package main

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

func (r *release) writeDebs() error { return r.writePackages(deb.Default, ".deb", "passwd") }

func (r *release) writeRPMs() error {
	return r.writePackages(rpm.DefaultRPM, ".rpm", "/usr/sbin/useradd")
}

// writePackages creates a package for each Linux binary. The dependency useradd provides the program of that name.
func (r *release) writePackages(packager nfpm.Packager, extension, useradd string) error {
	scratch, err := os.MkdirTemp("", "stadion-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)

	unitPath := filepath.Join(scratch, "stadion.service")
	if err := r.writePackagedUnit(unitPath); err != nil {
		return err
	}

	for _, b := range r.servers() {
		noticesPath := filepath.Join(scratch, noticesFile)
		err := os.WriteFile(noticesPath, b.notices, 0o644)
		if err != nil {
			return err
		}

		info := r.packageInfo(b, unitPath, noticesPath)
		info.Depends = []string{useradd}
		err = r.writeArtifact(r.baseName(b)+extension, func(w io.Writer) error { return packager.Package(info, w) })
		if err != nil {
			return err
		}
	}
	return nil
}

// writePackagedUnit writes a copy of the systemd unit that starts /usr/bin/stadion. The original starts the binary in
// /usr/local/bin, where packages must not install files.
func (r *release) writePackagedUnit(path string) error {
	unit, err := os.ReadFile(r.packagingPath("stadion.service"))
	if err != nil {
		return err
	}
	return os.WriteFile(path, bytes.ReplaceAll(unit, []byte("/usr/local/bin/"), []byte("/usr/bin/")), 0o644)
}

func (r *release) packageInfo(b binary, unitPath, noticesPath string) *nfpm.Info {
	content := func(source, destination, kind string, mode fs.FileMode) *files.Content {
		return &files.Content{
			Source:      source,
			Destination: destination,
			Type:        kind,
			FileInfo:    &files.ContentFileInfo{Mode: mode, MTime: r.modTime},
		}
	}

	// The distributions disagree on the directory for zsh.
	zshCompletion := func(packager, directory string) *files.Content {
		c := content(r.packagingPath("completions/stadion.zsh"), "/usr/share/zsh/"+directory+"/_stadion", files.TypeFile, 0o644)
		c.Packager = packager
		return c
	}

	return nfpm.WithDefaults(&nfpm.Info{
		Name:            "stadion",
		Arch:            b.arch,
		Version:         r.version,
		Section:         "admin",
		Priority:        "optional",
		Maintainer:      "The Stadion authors",
		Description:     "Drop-in replacement for Marathon that runs apps on Mesos and Kubernetes",
		License:         "Apache-2.0",
		MTime:           r.modTime,
		DisableGlobbing: true,
		Overridables: nfpm.Overridables{
			Recommends: []string{"ca-certificates"},
			Contents: files.Contents{
				content(b.path, "/usr/bin/stadion", files.TypeFile, 0o755),
				content(unitPath, "/usr/lib/systemd/system/stadion.service", files.TypeFile, 0o644),
				// The configuration may contain passwords. systemd reads it as root.
				content(r.packagingPath("stadion.default"), "/etc/default/stadion", files.TypeConfigNoReplace, 0o600),
				content(filepath.Join(r.source, "LICENSE"), "/usr/share/doc/stadion/copyright", files.TypeFile, 0o644),
				content(noticesPath, "/usr/share/doc/stadion/"+noticesFile, files.TypeFile, 0o644),
				content(r.packagingPath("completions/stadion.bash"), "/usr/share/bash-completion/completions/stadion",
					files.TypeFile, 0o644),
				content(r.packagingPath("completions/stadion.fish"), "/usr/share/fish/vendor_completions.d/stadion.fish",
					files.TypeFile, 0o644),
				zshCompletion("deb", "vendor-completions"),
				zshCompletion("rpm", "site-functions"),
			},
			Scripts: nfpm.Scripts{
				PostInstall: r.packagingPath("scripts/postinstall.sh"),
				PreRemove:   r.packagingPath("scripts/preremove.sh"),
				PostRemove:  r.packagingPath("scripts/postremove.sh"),
			},
			RPM: nfpm.RPM{BuildHost: "localhost"}, // The default is the machine's name, which is not reproducible.
		},
	})
}
