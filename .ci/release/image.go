package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// imageFiles returns the file system of the image. Time zones are compiled into the binary.
func imageFiles(program, notices []byte) []file {
	var certificates []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // A PEM file cannot express that a root is only partly trusted.
			certificates = append(certificates, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return []file{
		{"etc/", 0o755, nil},
		{"etc/group", 0o644, []byte("root:x:0:\nstadion:x:65532:\n")},
		{"etc/passwd", 0o644, []byte("root:x:0:0::/:/sbin/nologin\nstadion:x:65532:65532::/tmp:/sbin/nologin\n")},
		{"etc/ssl/", 0o755, nil},
		{"etc/ssl/certs/", 0o755, nil},
		{"etc/ssl/certs/ca-certificates.crt", 0o644, certificates},
		{"tmp/", 0o1777, nil},
		{"usr/", 0o755, nil},
		{"usr/bin/", 0o755, nil},
		{"usr/bin/stadion", 0o755, program},
		{noticesFile, 0o644, notices},
	}
}

// buildImage returns the single-layer OCI image of a Linux binary.
func (r *release) buildImage(b binary) (v1.Image, error) {
	program, err := os.ReadFile(b.path)
	if err != nil {
		return nil, err
	}

	var compressed bytes.Buffer
	if err := r.writeTarGzip(&compressed, imageFiles(program, b.notices)); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(compressed.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}

	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS:           b.os,
		Architecture: b.arch,
		Created:      v1.Time{Time: r.modTime},
		RootFS:       v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:         "65532:65532", // Kubernetes can verify runAsNonRoot only for a numeric user.
			Entrypoint:   []string{"/usr/bin/stadion"},
			Cmd:          []string{"server"},
			Env:          []string{"PATH=/usr/bin"},
			ExposedPorts: map[string]struct{}{"8080/tcp": {}},
			Labels: map[string]string{
				"org.opencontainers.image.title":    "Stadion",
				"org.opencontainers.image.version":  r.version,
				"org.opencontainers.image.licenses": "Apache-2.0",
			},
		},
	})
	if err != nil {
		return nil, err
	}

	return mutate.AppendLayers(image, layer)
}

// writeImages creates an image archive for each Linux binary.
func (r *release) writeImages() error {
	for _, b := range r.servers() {
		image, err := r.buildImage(b)
		if err != nil {
			return err
		}
		files, err := r.imageArchiveFiles(image)
		if err != nil {
			return err
		}

		err = r.writeArtifact(r.baseName(b)+".oci.tar", func(w io.Writer) error { return r.writeTar(w, files) })
		if err != nil {
			return err
		}
	}
	return nil
}

// imageArchiveFiles returns an OCI image layout for an image from buildImage. Like the output of "docker save", it also
// contains manifest.json, without which older versions of Docker cannot load it.
func (r *release) imageArchiveFiles(image v1.Image) ([]file, error) {
	descriptor, descriptorErr := partial.Descriptor(image)
	manifest, manifestErr := image.RawManifest()
	config, configErr := image.RawConfigFile()
	layer, layerErr := readLayer(image)
	if err := errors.Join(descriptorErr, manifestErr, configErr, layerErr); err != nil {
		return nil, err
	}

	// containerd looks for images of Docker Hub under docker.io, not under the registry's host name.
	fullName := strings.Replace(r.image.Name(), name.DefaultRegistry+"/", "docker.io/", 1)
	descriptor.Annotations = map[string]string{
		"io.containerd.image.name":          fullName,
		"org.opencontainers.image.ref.name": fullName,
	}
	index, err := json.Marshal(v1.IndexManifest{
		SchemaVersion: 2,
		MediaType:     types.OCIImageIndex,
		Manifests:     []v1.Descriptor{*descriptor},
	})
	if err != nil {
		return nil, err
	}

	configBlob := blobFile(config)
	layerBlob := blobFile(layer)
	dockerManifest, err := json.Marshal(tarball.Manifest{{
		Config:   configBlob.name,
		RepoTags: []string{fullName},
		Layers:   []string{layerBlob.name},
	}})
	if err != nil {
		return nil, err
	}

	return []file{
		{"oci-layout", 0o644, []byte(`{"imageLayoutVersion":"1.0.0"}`)},
		{"index.json", 0o644, index},
		{"manifest.json", 0o644, dockerManifest},
		blobFile(manifest), configBlob, layerBlob,
	}, nil
}

// readLayer returns the compressed contents of an image's only layer.
func readLayer(image v1.Image) ([]byte, error) {
	layers, err := image.Layers()
	if err != nil {
		return nil, err
	}
	contents, err := layers[0].Compressed()
	if err != nil {
		return nil, err
	}
	defer contents.Close()
	return io.ReadAll(contents)
}

func blobFile(data []byte) file {
	return file{fmt.Sprintf("blobs/sha256/%x", sha256.Sum256(data)), 0o644, data}
}

// pushImage uploads one image for all Linux platforms, with the credentials that "docker login" has stored. It then
// writes a chart that names the image by its digest, so that no node runs a cached image with the same tag.
func (r *release) pushImage() error {
	if len(r.servers()) == 0 {
		return errors.New("an image needs at least one Linux platform")
	}

	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, b := range r.servers() {
		image, err := r.buildImage(b)
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: b.os, Architecture: b.arch}}})
	}

	digest, err := index.Digest()
	if err != nil {
		return err
	}
	if err := remote.WriteIndex(r.image, index, remote.WithAuthFromKeychain(authn.DefaultKeychain)); err != nil {
		return fmt.Errorf("upload %s: %w", r.image, err)
	}

	reference := r.image.String() + "@" + digest.String()
	fmt.Println(reference)
	return r.writeChart(reference)
}
