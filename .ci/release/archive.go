package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// file is an entry of an archive or an image layer. The name of a directory ends with a slash.
type file struct {
	name string
	mode int64 // Unix permission bits
	data []byte
}

// writeArchives creates a zip file for each Windows binary and a tar.gz file for each other binary.
func (r *release) writeArchives() error {
	for _, b := range r.binaries {
		files, err := r.archiveFiles(b)
		if err != nil {
			return err
		}

		extension, write := ".tar.gz", r.writeTarGzip
		if b.os == "windows" {
			extension, write = ".zip", r.writeZip
		}
		if err := r.writeArtifact(r.baseName(b)+extension, func(w io.Writer) error { return write(w, files) }); err != nil {
			return err
		}
	}
	return nil
}

// archiveFiles returns the contents of a platform's archive, which are all in one directory.
func (r *release) archiveFiles(b binary) ([]file, error) {
	directory := r.baseName(b) + "/"
	program, err := os.ReadFile(b.path)
	if err != nil {
		return nil, err
	}

	programName := "stadion"
	paths := []string{filepath.Join(r.source, "LICENSE")}
	switch b.os {
	case "windows":
		programName += ".exe"
	case "linux":
		paths = append(paths, r.packagingPath("stadion.service"), r.packagingPath("stadion.default"))
	}

	files := []file{{directory + programName, 0o755, program}, {directory + noticesFile, 0o644, b.notices}}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files = append(files, file{directory + filepath.Base(path), 0o644, data})
	}
	return files, nil
}

func (r *release) writeTar(w io.Writer, files []file) error {
	archive := tar.NewWriter(w)
	for _, f := range files {
		header := &tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data)), ModTime: r.modTime}
		if strings.HasSuffix(f.name, "/") {
			header.Typeflag = tar.TypeDir
		}

		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.data); err != nil {
			return err
		}
	}
	return archive.Close()
}

func (r *release) writeTarGzip(w io.Writer, files []file) error {
	compressed := gzip.NewWriter(w)
	return errors.Join(r.writeTar(compressed, files), compressed.Close())
}

func (r *release) writeZip(w io.Writer, files []file) error {
	archive := zip.NewWriter(w)
	for _, f := range files {
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: r.modTime}
		header.SetMode(fs.FileMode(f.mode))
		entry, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := entry.Write(f.data); err != nil {
			return err
		}
	}
	return archive.Close()
}
