// Package packages tests the deb and rpm packages with dpkg and rpm, and renders the Helm chart. The tests of the packages need
// root. They install into overlays in a private mount namespace, so the machine is not changed.
package packages
