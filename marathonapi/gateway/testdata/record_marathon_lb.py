#!/usr/bin/env python3
"""Records how marathon-lb and HAProxy respond to requests for apps with generated labels.

Usage: record_marathon_lb.py MARATHON_LB_CHECKOUT > marathon-lb.json

The script imports marathon-lb's own generator from a checkout of github.com/mesosphere/marathon-lb, and needs haproxy
and openssl. It changes the generated configuration in two ways. It replaces the global section and the shared ports,
so that HAProxy runs without privileges. It also translates reqirep, rspirep, reqadd and rspadd, which HAProxy 2.1
removed. TestMarathonLBRecording replays the output.
"""
import base64
import json
import logging
import random
import re
import socket
import socketserver
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from http.client import HTTPConnection, HTTPException, parse_headers
from types import SimpleNamespace
from unittest import mock

sys.path.insert(0, sys.argv[1])
sys.dont_write_bytecode = True
# The generator does not use these modules. Only marathon-lb's API client needs them.
for module in ("pycurl", "jwt", "requests", "requests.auth", "dateutil", "dateutil.parser"):
    sys.modules[module] = mock.MagicMock()
import marathon_lb  # noqa: E402

logging.disable()

GENERATED_CASES = 250
ADDRESS = "127.77.0.1"
PORTS = {"http": 18080, "https": 18443, "appid": 19091, "service": 10001}
OFFICE = "127.0.0.5"
AUTH = "Staff:anna:$1$stadion1$" + subprocess.check_output(
    ["openssl", "passwd", "-1", "-salt", "stadion1", "secret"], text=True).strip().split("$")[-1]
DIRECTORY = tempfile.TemporaryDirectory()
CERTIFICATE = DIRECTORY.name + "/site.pem"
DEFAULTS = {name: template.default_value for name, template in marathon_lb.ConfigTemplater().t.items()}


def list_requests():
    requests = []
    for entrance in ("http", "https"):
        for path in ("/", "/api/x?q=1", "/API/x", "/api", "/admin"):
            requests.append({"entrance": entrance, "host": "a.example", "path": path})
        for host in ("b.example", "sub.a.example", "other.example"):
            requests.append({"entrance": entrance, "host": host, "path": "/api/x"})
        for path in ("/", "/api/x", "/admin"):
            requests.append({"entrance": entrance, "host": "a.example", "path": path, "client": OFFICE, "user": "anna:secret"})
        requests.append({"entrance": entrance, "host": "a.example", "path": "/api/x", "method": "DELETE"})
    for entrance in ("service", "appid"):
        for path in ("/", "/api/x", "/admin"):
            requests.append({"entrance": entrance, "host": "lb.example", "path": path})
        requests.append({"entrance": entrance, "host": "a.example", "path": "/", "client": OFFICE})
    requests.append({"entrance": "service", "host": "a.example", "path": "/api/x", "isTLS": True})
    return requests


# The values of plain labels, with the probability that a case has the label.
LABELS = {
    "VHOST": (0.85, ["a.example", "a.example", "a.example", "a.example,b.example", "A.example b.example"]),
    "PATH": (0.3, ["/api", "/api", "-i /api", "/api /admin", "/api/"]),
    "AUTH": (0.2, [AUTH]),
    "REDIRECT_TO_HTTPS": (0.2, ["true", "true", "false"]),
    "USE_HSTS": (0.15, ["true"]),
    "STICKY": (0.15, ["true"]),
    "BACKEND_NETWORK_ALLOWED_ACL": (0.15, [OFFICE, "10.0.0.0/8 127.0.0.4/30"]),
    "HTTP_BACKEND_PROXYPASS_PATH": (0.2, ["/api", "/api/"]),
    "HTTP_BACKEND_REDIR": (0.08, ["/home"]),
    "BALANCE": (0.1, ["leastconn", "source"]),
    "SSL_CERT": (0.08, ["CERTIFICATE"]),
}

ODD_LABELS = [
    ("PATH", "-m str /api"), ("PATH", "-m reg ^/api/y"), ("PATH", "api"), ("PATH", "/api\n  http-request deny if { path /api }"),
    ("GROUP", ""), ("GROUP", "internal"), ("GROUP", "internal,external"), ("ENABLED", "false"), ("ENABLED", "1"),
    ("BIND_ADDR", "127.77.0.2"), ("BIND_ADDR", "localhost"), ("BIND_OPTIONS", "accept-proxy"), ("BIND_OPTIONS", "tfo"),
    ("BIND_OPTIONS", "ssl crt CERTIFICATE ca-file CERTIFICATE verify required"), ("BIND_OPTIONS", "ssl crt CERTIFICATE"),
    ("SSL_CERT", "CERTIFICATE ca-file CERTIFICATE verify required"), ("BALANCE", "static-rr"),
    ("BALANCE", "roundrobin\n  http-request deny"), ("BACKEND_NETWORK_ALLOWED_ACL", "localhost"),
    ("BACKEND_NETWORK_ALLOWED_ACL", "127.0.0.4/255.255.255.252"), ("HTTP_BACKEND_REVPROXY_PATH", "/api"),
    ("HTTP_BACKEND_PROXYPASS_PATH", "/ap[a-z]"), ("HTTP_BACKEND_REDIR", "/home if TRUE #"), ("REDIRECT_TO_HTTPS", "1"),
    ("HTTP_BACKEND_ACL_ALLOW_DENY", "  http-request deny\n"), ("MODE", "http"),
]

BACKEND_LINES = [
    "timeout server 2m", "timeout queue 5s", "balance leastconn", "compression algo gzip", "no option http-keep-alive",
    "option forwardfor", "option forwardfor except 127.0.0.0/8", "option forwardfor header X-Test", "retries 5",
    "option httpchk GET /primary", "http-request set-header X-Forwarded-Proto https",
    "http-request add-header X-Forwarded-Proto https", "http-request set-header X-Forwarded-Port 443",
    "http-request set-header X-Forwarded-Proto https if { ssl_fc }", "http-request set-header X-Forwarded-For 192.0.2.1",
    "http-request set-header X-Forwarded-Proto https if { path_beg /api }", "http-request del-header X-Forwarded-Proto",
    "http-request set-header X-Test 'a b'", "http-request add-header X-Test a", "http-request del-header X-Test",
    "http-request set-header X-Test %[src]", "http-request del-header X-Test unless { src 127.0.0.5 }",
    "http-request set-header Host inner.example", "http-response set-header X-Test a", r"rspadd X-Test:\ a",
    r"reqadd X-Forwarded-Proto:\ https", "http-response set-header Strict-Transport-Security max-age=60",
    "http-response deny", "http-request set-path /public%[path]", "redirect scheme https if !{ ssl_fc }",
    "redirect scheme https code 301 if !{ ssl_fc }", "http-request redirect scheme https code 308 unless { ssl_fc }",
    "redirect scheme https if { path_beg /admin }", "redirect scheme https if !{ ssl_fc } { path_beg /admin }",
    "redirect scheme https", "redirect prefix https://b.example", "http-request deny",
    "acl office src 127.0.0.5\n  http-request deny unless office", "acl office src 127.0.0.5",
    "http-request deny if { path_beg /admin }", "http-request deny if METH_DELETE", "http-request auth realm x",
    "tcp-request content reject unless { src 127.0.0.5 }", "http-request return status 404", "disabled",
    "acl network_allowed src 127.0.0.1", "http-request silent-drop if { path /admin }", "default-server disabled",
]

HOST = "host_{cleanedUpHostname}"
OWN_HOST = "{{ hdr(host) -i a.example }}"
SHARED_LINES = [
    "http-request deny if OWN {{ path_beg /admin }}", "http-request deny if OWN !{{ src 127.0.0.5 }}",
    "redirect scheme https code 301 if !{{ ssl_fc }} OWN", "redirect scheme https if !{{ ssl_fc }} OWN",
    "redirect scheme https code 301 if !{{ ssl_fc }} OWN {{ path_beg /admin }}", "redirect scheme https code 301 if OWN",
    "redirect scheme https code 301 if OWN !{{ path_beg /api }}", "http-request set-header X-Test a if OWN",
    "http-request auth realm x if OWN", "use_backend {backend} if {{ hdr(host) -i b.example }}",
    "use_backend {backend} if {{ hdr_end(host) -i .a.example }}", "use_backend {backend} if {{ path_beg /admin }}",
]

SERVICE_LINES = [
    "timeout client 2m", "option httplog", "maxconn 100", "tcp-request connection reject unless {{ src 127.0.0.5 }}",
    "http-request deny if {{ path_beg /admin }}", "redirect scheme https if !{{ ssl_fc }}", "disabled",
    "http-request set-header X-Test a",
]

# Each edit turns a default line into a line that resembles it.
EDITS = [
    (r"(use_backend .* if .*)", r"\1 {{ src 127.0.0.5 }}"), (r"(use_backend .* if .*)", r"\1 !{{ path_beg /admin }}"),
    (r"(use_backend .* if .*)", r"\1 {{ path_beg /api/x }}"), (r"(use_backend .* if .*)", r"\1 METH_GET"),
    (r"(use_backend .* if .*)", r"\1 {{ ssl_fc }}"), (r"(use_backend .*) if .* (path_\S+)", r"\1 if \2"),
    (r"(use_backend \S+)$", r"\1 if {{ src 127.0.0.5 }}"), (r"use_backend (\S+)$", r"default_backend \1"),
    (r"hdr\(host\) -i {hostname}", "hdr_end(host) -i {hostname}"), (r"hdr\(host\) -i {hostname}", "hdr_end(host) -i .{hostname}"),
    (r"hdr\(host\) -i {hostname}", "hdr(host) -i b.example"), (r"hdr\(host\) -i", "hdr_dom(host) -i"),
    (r"ssl_fc_sni {hostname}", "ssl_fc_sni_end .{hostname}"), (r"ssl_fc_sni {hostname}", "hdr(host) -i {hostname}"),
    (r"path_beg {path}", "path {path}"), (r"path_beg {path}", "path_beg {path}/x"), (r"path_beg {path}", "path_beg /admin"),
    (r"(http-request auth .*)", r"\1 !{{ src 127.0.0.1 }}"), (r"(http-request auth .*) !auth_\S+", r"\1"),
    (r"(http-request auth .*) (!auth_\S+)", r"\1 {{ path_beg /admin }} \2"), (r'realm "{realm}"', "realm Other"),
    (r"user {user}", "user bob"), (r"code 301", "code 302"), (r"(redirect scheme .*)", r"\1 !{{ path_beg /api }}"),
    (r"{bindAddr}", "127.77.0.2"), (r"{bindAddr}", "*"), (r"{sslCert}", ""), (r"{bindOptions}", " accept-proxy"),
    (r"{bindOptions}", " ssl crt CERTIFICATE ca-file CERTIFICATE verify required"), (r"{mode}", "http"),
    (r"{otherOptions}", " disabled"), (r"{otherOptions}", " weight 0"), (r"{otherOptions}", " maxconn 5"),
    (r"{otherOptions}", " weight 5"), (r"{otherOptions}", " backup"), (r"{cookieOptions}", ""),
    (r"(check inter .*)", r"\1 disabled"), (r"{network_allowed}", "{network_allowed} 127.0.0.1"),
    (r"src {network_allowed}", "src 10.0.0.1"), (r"src {network_allowed}", "hdr(X-Forwarded-For) {network_allowed}"),
    (r"{proxypath}/\?", "{proxypath}/x"), (r"\\ /\\2", r"\\ /v2/\\2"), (r"Host {hostname}", "Host inner.example"),
    (r"max-age=\d+", "max-age=60"), (r"mesosphere_server_id", "session"), (r" if { ssl_fc }", ""), (r"-i {appId}", "-i /x"),
]


def find_used_templates(labels, has_check):
    """Returns the names of the templates that the generator reads for a set of labels."""
    used = []
    for name in DEFAULTS:
        marker = "  # marker\n"
        try:
            if name != "HTTP_BACKEND_REDIR" and "# marker" in generate([("/app", {**labels, name: marker})], has_check):
                used.append(name)
        except Exception:
            pass
    return used


def list_overrides(name):
    """Returns the overrides of a template: the default itself, and the default with a line removed, edited or added."""
    default = DEFAULTS[name]
    lines = default.splitlines(keepends=True)
    overrides = [default]
    if name not in ("BACKEND_HEAD", "FRONTEND_HEAD"):
        overrides += ["".join(lines[:n] + lines[n + 1:]) for n in range(len(lines)) if lines[n].strip()]
    for pattern, replacement in EDITS:
        if re.search(pattern, default, re.M):
            overrides.append(re.sub(pattern, replacement, default, count=1, flags=re.M))
    added = []
    if name == "BACKEND_HTTP_OPTIONS":
        added = BACKEND_LINES
    elif name in ("BACKEND_HEAD", "BACKEND_SERVER_OPTIONS"):
        added = [line.replace("{ ", "{{ ").replace(" }", " }}") for line in BACKEND_LINES]
    elif name in ("FRONTEND_HEAD", "FRONTEND_BACKEND_GLUE"):
        added = SERVICE_LINES
    elif "use_backend" in default and "APPID" not in name:
        added = [line.replace("OWN", HOST if "acl host_" in default else OWN_HOST) for line in SHARED_LINES]
    return overrides, [default + "  " + line + "\n" for line in added]


def list_cases():
    """Yields the labels of /app, whether it has a health check, and the host of the app /other."""
    plain = {"VHOST": "a.example"}
    for name, value in ODD_LABELS:
        yield {**plain, name: value}, False, "other.example"
    yield {**plain, "FRONTEND_HEAD": "", "FRONTEND_BACKEND_GLUE": ""}, False, "other.example"
    for name in ("BACKEND_HTTP_OPTIONS", "HTTP_FRONTEND_ACL", "HTTPS_FRONTEND_ACL", "FRONTEND_HEAD"):
        for override in list_overrides(name)[1]:
            yield {**plain, name: override}, False, "other.example"
    rng = random.Random(1)
    pending = {name: list_overrides(name)[0] for name in DEFAULTS}
    for n in range(8 * GENERATED_CASES):
        labels = {name: rng.choice(values) for name, (chance, values) in LABELS.items() if rng.random() < chance}
        has_check = rng.random() < 0.4
        used = find_used_templates(labels, has_check)
        unfinished = [name for name in used if pending[name]]
        if n >= GENERATED_CASES:
            # The remaining rounds cover each edit of each template once.
            if unfinished:
                name = rng.choice(unfinished)
                yield {**labels, name: pending[name].pop()}, has_check, "other.example"
            continue
        for name in rng.sample(used, rng.choice([0, 0, 1, 1, 2])):
            labels[name] = rng.choice(rng.choice([group for group in list_overrides(name) if group]))
        is_plain = not set(labels) & set(used)
        yield labels, has_check, "a.example" if is_plain and "PATH" in labels else "other.example"


def generate(apps, has_check):
    definitions = []
    for n, (app_id, labels) in enumerate(apps):
        check = {"protocol": "HTTP", "path": "/", "portIndex": 0, "timeoutSeconds": 20, "intervalSeconds": 60,
                 "gracePeriodSeconds": 300, "maxConsecutiveFailures": 3}
        definitions.append({
            "id": app_id, "portDefinitions": [{"port": PORTS["service"] + n}], "healthChecks": [check] if has_check else [],
            "labels": {"HAPROXY_GROUP": "external",
                       **{"HAPROXY_0_" + k: v.replace("CERTIFICATE", CERTIFICATE) for k, v in labels.items()}},
            "tasks": [{"id": app_id, "host": "127.0.0.1", "ports": [BACKENDS[app_id]], "state": "TASK_RUNNING"}]})
    api = SimpleNamespace(health_check=lambda: False, strict_mode=lambda: False)
    return marathon_lb.config(marathon_lb.get_apps(api, definitions), ["external"], True, CERTIFICATE, TEMPLATER)


def adapt(config):
    config = "global\n  nbthread 1\n  maxconn 100\ndefaults\n  timeout connect 3s\n  timeout client 30s\n" \
             "  timeout server 30s\n  option http-server-close\n" + config[len(TEMPLATER.haproxy_head):]
    for old, entrance in ((80, "http"), (443, "https"), (9091, "appid")):
        config = re.sub(r"bind \*:%d\b" % old, "bind *:%d" % PORTS[entrance], config)
    config = config.replace("bind *:", "bind %s:" % ADDRESS)
    config = re.sub(r'reqirep +"\^\(\[\^ :\]\*\)\\ (.*)" "\\1\\ (.*)\\2"', r"http-request replace-pathq '(?i)^\1' '\2\\1'", config)
    config = re.sub(r'rspirep "\^Location: (.*)" "Location: +(.*)"', r"http-response replace-header Location '\1' '\2'", config)
    config = re.sub(r"rspadd +(\S+):\\ ", r"http-response add-header \1 ", config)
    return re.sub(r"reqadd +(\S+):\\ ", r"http-request add-header \1 ", config)


def start_backend(app_id):
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            if self.rfile.peek(1)[:1] not in (b"G", b"D"):
                return
            path = self.rfile.readline().decode().split()[1]
            headers = parse_headers(self.rfile)
            seen = {name: headers.get_all(name, []) for name in ("Host", "X-Forwarded-For", "X-Forwarded-Proto",
                                                                 "X-Forwarded-Port", "X-Test")}
            body = json.dumps({"app": app_id, "path": path, "headers": seen}).encode()
            self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    server.handle_error = lambda *_: None
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def send(request):
    """Returns a description of the response. describeResponse in the test produces the same format."""
    port = PORTS[request["entrance"]]
    is_tls = request["entrance"] == "https" or request.get("isTLS", False)
    headers = {"Host": request["host"], "X-Marathon-App-Id": "/app", "X-Test": "client"}
    if "user" in request:
        headers["Authorization"] = "Basic " + base64.b64encode(request["user"].encode()).decode()
    connection = HTTPConnection(ADDRESS, port)
    try:
        connection.sock = socket.create_connection((ADDRESS, port), 10, (request.get("client", "127.0.0.1"), 0))
        if is_tls:
            connection.sock = TLS.wrap_socket(connection.sock, server_hostname=request["host"])
        connection.request(request.get("method", "GET"), request["path"], headers=headers)
        response = connection.getresponse()
        body = response.read()
    except (OSError, HTTPException):
        return "unavailable"
    finally:
        connection.close()
    if response.status == 503:
        return "unavailable"
    if response.status != 200:
        return " ".join(filter(None, [str(response.status), response.getheader("Location")]))
    seen = json.loads(body)
    parts = ["200", seen["app"], seen["path"]]
    # The gateway always names the protocol. HAProxy omits the header for plain HTTP, which apps read as "http".
    seen["headers"]["X-Forwarded-Proto"] = seen["headers"]["X-Forwarded-Proto"] or ["http"]
    seen["headers"]["X-Forwarded-Port"] = ["own" if v == str(port) else v for v in seen["headers"]["X-Forwarded-Port"]]
    for name, values in seen["headers"].items():
        parts.append(name + "=" + ",".join(dict.fromkeys(values)))
    for name in ("Strict-Transport-Security", "X-Test"):
        parts.append("response:" + name + "=" + ",".join(response.headers.get_all(name, [])))
    parts.append("cookie=" + response.getheader("Set-Cookie", "").split("=")[0])
    return " ".join(parts)


def record(config, requests):
    """Returns the responses to the requests, or None if HAProxy rejects the configuration."""
    with open(DIRECTORY.name + "/haproxy.cfg", "w") as file:
        file.write(adapt(config))
    haproxy = subprocess.Popen(["haproxy", "-db", "-f", file.name], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        while not is_listening():
            if haproxy.poll() is not None:
                return None
            time.sleep(0.005)
        return [send(request) for request in requests]
    finally:
        haproxy.kill()
        haproxy.wait()


def is_listening():
    # HAProxy opens the service port of /other last.
    with socket.socket() as probe:
        return probe.connect_ex((ADDRESS, PORTS["service"] + 1)) == 0


def main():
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                    "/CN=a.example", "-keyout", CERTIFICATE, "-out", CERTIFICATE], check=True, capture_output=True)
    requests = list_requests()
    responses = {}
    cases = []
    for labels, has_check, other_host in list_cases():
        try:
            config = generate([("/app", labels), ("/other", {"VHOST": other_host})], has_check)
        except (KeyError, ValueError, IndexError):
            print("marathon-lb fails on", labels, file=sys.stderr)
            continue
        recorded = record(config, requests)
        if recorded is None:
            print("HAProxy rejects", labels, file=sys.stderr)
            continue
        cases.append({"labels": labels, "hasCheck": has_check, "otherHost": other_host,
                      "responses": [responses.setdefault(response, len(responses)) for response in recorded]})
    versions = {"haproxy": subprocess.check_output(["haproxy", "-v"], text=True).split()[2],
                "marathon-lb": subprocess.check_output(["git", "-C", sys.argv[1], "rev-parse", "HEAD"], text=True).strip()}
    print('{"versions": %s' % json.dumps(versions), end="")
    for name, items in (("requests", requests), ("responses", responses), ("cases", cases)):
        print(',\n"%s": [\n%s\n]' % (name, ",\n".join(json.dumps(item, separators=(",", ":")) for item in items)), end="")
    print("}")


TEMPLATER = marathon_lb.ConfigTemplater()
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE
BACKENDS = {app_id: start_backend(app_id) for app_id in ("/app", "/other")}
main()
