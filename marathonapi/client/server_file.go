package client

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
)

// readServerFile returns the URLs in a file, without trailing slashes. It skips the URLs that are disabled by a leading "#".
func readServerFile(file string) ([]string, error) {
	contents, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the server URLs: %w", err)
	}

	urls := slices.DeleteFunc(strings.Fields(string(contents)), func(u string) bool { return strings.HasPrefix(u, "#") })
	if len(urls) == 0 {
		return nil, fmt.Errorf("%s contains no server URL; write one URL per line", file)
	}
	for n := range urls {
		urls[n] = strings.TrimSuffix(urls[n], "/")
	}
	return urls, nil
}

// currentServers returns the URLs to use for a request. A client with a file of URLs reads the file each time, and falls
// back to its first contents if the file is missing or empty.
func (c *Client) currentServers() []string {
	if c.serverFile == "" {
		return c.servers
	}
	urls, err := readServerFile(c.serverFile)
	if err != nil {
		return c.servers
	}
	return urls
}

// Addresses returns the servers in the form host:port. A URL without a port has the name of its scheme as the port.
func (c *Client) Addresses() (addresses []string) {
	for _, server := range c.currentServers() {
		if u, err := parseServerURL(server); err == nil {
			addresses = append(addresses, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme)))
		}
	}
	return addresses
}
