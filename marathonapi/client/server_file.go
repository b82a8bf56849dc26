package client

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"stadion/core/textfile"
)

// ParseServerFile returns the URLs in the contents of a file of servers, without trailing slashes. A word that begins with "#"
// starts a comment, which ends with its line.
func ParseServerFile(contents string) []string {
	var urls []string
	for line := range strings.Lines(contents) {
		for word := range strings.FieldsSeq(line) {
			if strings.HasPrefix(word, "#") {
				break
			}
			urls = append(urls, strings.TrimSuffix(word, "/"))
		}
	}
	return urls
}

// readServerFile returns the URLs in a file, or an error if there are none.
func readServerFile(file string) ([]string, error) {
	urls, err := textfile.ReadWords(file)
	if err != nil {
		return nil, fmt.Errorf("read the server URLs: %w", err)
	}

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
