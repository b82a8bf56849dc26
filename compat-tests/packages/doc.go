// Package packages tests the deb and rpm packages with dpkg and rpm. The tests need root. They install into overlays in
// a private mount namespace, so the machine is not changed.
//
// These tests need tools other than Go.
package packages
