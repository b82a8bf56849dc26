package haproxy

// differences holds the listed cells by name.
var differences = listDifferences(map[string]map[string]string{
	"Forwarded headers": {
		"headers/address from a public proxy":   "value " + publicAddress,
		"headers/scheme from a public proxy":    "value http",
		"headers/X-Real-IP from a public proxy": "value ",
		"headers/scheme of a client":            "value http",
		"headers/port from a private proxy":     "value 443",
	},
	"Health checks": {"balancing/check that only the proxy sees fail": "still used"},
	"Timeouts": {
		"timeouts/silent app":  "504 after 1m0s",
		"timeouts/full queue":  "503 after 1m0s",
		"timeouts/idle client": "closed after 30s",
	},
	"Silent machines": {"absence/packets of a running request are lost for 20 s": "504"},
	"Hashes":          {"balancing/instance of a source": "others"},
	"Paths": {
		"request/target /50%-off": "400",
		"request/target /%u00e9":  "400",
		"request/target //a|b":    "200 GET //a%7Cb",

		"gunicorn/percent sign in the path":   "400",
		"node/percent sign in the path":       "400",
		"gthread/percent sign in the path":    "400",
		"uwsgi/percent sign in the path":      "400",
		"uwsgi-keep/percent sign in the path": "400",
		"wsgiref/percent sign in the path":    "400",
		"puma/percent sign in the path":       "400",
	},
	"Malformed requests": {
		"request/Host twice":                     "400",
		"request/empty line before the request":  "400",
		"request/two spaces in the request line": "400",
		`request/header "X-Control: a\x01b"`:     "400",
		`request/header "Expect: none"`:          "417",
		"request/identity encoding":              "501",
		"request/OPTIONS *":                      "200",
	},
	"Malformed responses": {
		"response/control character":                    "failed",
		"response/list of equal lengths":                "failed",
		"response/chunked with bare line feeds":         "failed",
		"response/space in a header name":               `200 \[\] ok`,
		"browser/response/list of equal lengths":        "failed",
		"browser/response/chunked with bare line feeds": "failed",
		"browser/response/space in a header name":       `200 \[\] ok`,
	},
	"Headers for one hop": {
		`request/header "Proxy-Authorization: Bearer abc"`: "200 GET /",
		`request/header "Keep-Alive: 300"`:                 "200 GET /",
		`request/header "X-Hop: 1\r\nConnection: X-Hop"`:   "200 GET /",
		"response/Proxy-Authenticate":                      `407 \[\] ok`,
		"response/offer of an upgrade":                     `200 \[\] ok`,
		"browser/response/Proxy-Authenticate":              `407 \[\] ok`,
		"browser/response/offer of an upgrade":             `200 \[\] ok`,
	},
	"Spelling": {
		"headers/case of names":              "Soapaction X-Api-Token",
		"response/text of the reason phrase": "400 Bad Request",
		`request/header "User-Agent:"`:       "200 GET /",
		`request/header "Content-Length: 0"`: "200 GET /",
		"request/DELETE with length 0":       "200 DELETE /",
		"request/nothing is added to Pragma": `200 GET / \[Cache-Control: no-cache\]`,
		"response/Pragma":                    `200 \[cache-control: no-cache pragma: no-cache\] ok`,
	},
	"Ciphers": {
		"tls/cipher AES128-GCM-SHA256":       "rejected",
		"tls/cipher ECDHE-RSA-AES128-SHA256": "rejected",
		"tls/cipher ECDHE-RSA-AES256-SHA384": "rejected",
		"tls/cipher ECDHE-RSA-AES128-SHA":    "accepted",
	},
	"TLS handshakes": {
		"browser/protocol":     "HTTP/2: true",
		"tls/session tickets":  "resumed: true",
		"tls/unknown protocol": "rejected",
	},
	"Routing of HTTPS": {"tls/unknown host": "503"},
})

// listDifferences takes the gateway's results by the manual's entry and by the name of the cell.
func listDifferences(entries map[string]map[string]string) map[string]difference {
	byCell := map[string]difference{}
	for entry, results := range entries {
		for name, result := range results {
			byCell[name] = difference{entry, result}
		}
	}
	return byCell
}
