// Package version reports the version of the running binary and implements the flags --version and --sbom.
//
// The file VERSION holds the number of the current release. It is embedded in the binary, so that a build from a source
// archive has a version too. If the binary is built from a commit that is not a release, the commit hash is appended to
// the version, as in 0.1.0+3f2a9c1d07be.
package version
