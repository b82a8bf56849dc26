# The program that replaces the image of an app in the differential test. It listens wherever the real program could
# listen: on $PORT0, $PORT1 and so on, and on the port numbers in $PROBE_PORTS. Each response names the listener, so the
# test sees which port a name, a VIP or a health check leads to.
import os, socket, threading

IP_PKTINFO = 8  # Python defines this option only from 3.12
checked = set()  # the listeners that have received a health check


def describe_volume(path):
    try:
        files = ",".join(sorted(os.listdir(path))) or "empty"
    except OSError as e:
        return e.strerror
    return files + (" writable" if os.access(path, os.W_OK) else " read-only")


def find_line(path, prefix):
    return " ".join(next(line for line in open(path) if line.startswith(prefix))[len(prefix):].split())


def describe():
    shm = os.statvfs("/dev/shm")
    facts = {"user": "%d:%d" % (os.getuid(), os.getgid()), "directory": os.getcwd(), "checked": ",".join(sorted(checked)),
             "root": "read-only" if os.statvfs("/").f_flag & os.ST_RDONLY else "writable", "shm": shm.f_blocks * shm.f_frsize,
             "variables": ",".join(sorted(n for n in os.environ if n.startswith("PORT") and not n[5:].isdigit()))}
    if os.getuid() == 0:
        facts["capabilities"] = find_line("/proc/self/status", "CapEff:")
    asked = os.environ["PROBE_PARAMETERS"].split()
    if "hostname" in asked:
        facts["hostname"] = socket.gethostname()
    if "ulimit" in asked:
        facts["open files"] = find_line("/proc/self/limits", "Max open files")
    for path in os.environ["PROBE_VOLUMES"].split():
        facts["volume " + path] = describe_volume(path)
    return "".join("%s=%s\n" % fact for fact in facts.items())


def call(address):
    """Returns the name of the listener at PROTOCOL:HOST:PORT, or an empty string."""
    protocol, host, port = address.split(":")
    try:
        with socket.socket(type=socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM) as s:
            s.settimeout(2)
            s.connect((host, int(port)))
            s.send(b"GET /name HTTP/1.0\r\n\r\n")
            return s.recv(4096).decode().rpartition("\n")[2]
    except OSError:
        return ""


def respond(name, connection):
    with connection:
        words = connection.recv(4096).decode().split()
        path = words[1] if len(words) > 1 else "/health"  # a TCP check sends nothing
        body = name
        if path == "/health":
            checked.add(name)
        elif path == "/describe":
            body = describe()
        elif path.startswith("/call/"):
            body = call(path[len("/call/"):])
        connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body.encode()))


def serve_tcp(name, port):
    server = socket.create_server(("", port), backlog=128)
    while True:
        threading.Thread(target=respond, args=(name, server.accept()[0])).start()


def serve_udp(name, port):
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("", port))
    # Reply from the address that was called. A node has several, and a caller behind NAT receives no other reply.
    server.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    while True:
        _, called, _, caller = server.recvmsg(4096, 64)
        server.sendmsg([name.encode()], called, 0, caller)


names = {int(port): port for port in os.environ["PROBE_PORTS"].split()}
names.update({int(value): name for name, value in os.environ.items() if name[:4] == "PORT" and name[4:].isdigit()})
for port, name in names.items():  # a listener whose port is in use fails alone
    threading.Thread(target=serve_tcp, args=(name, port)).start()
    threading.Thread(target=serve_udp, args=(name, port)).start()
threading.Event().wait()
