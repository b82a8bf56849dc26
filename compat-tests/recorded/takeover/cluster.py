"""Rebuilds a recorded Mesos cluster on `stadion minimesos`, and takes it over with import, restore and server."""
import fcntl
import http.client
import http.server
import json
import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

# The recorded agents offered the ports 43100 to 43399. A replay maps them to a block of its own.
RECORDED_FIRST_PORT = 43100
RECORDED_PORT = re.compile(r"(?<![0-9a-f.-])43[1-3]\d\d(?![0-9a-f])")
TASK_PORTS = 300
PORT_BLOCKS = range(14000, 20000, 400)
ACTIVE_STATES = ("TASK_STAGING", "TASK_STARTING", "TASK_RUNNING")
JSON_HEADERS = {"Content-Type": "application/json", "Accept": "application/json"}


def request(url, method="GET", body=None, headers=None):
    """Returns the status and the decoded body of a response. The status is 0 if there is no connection."""
    data = None if body is None else json.dumps(body).encode()
    req = urllib.request.Request(url, method=method, data=data, headers={**JSON_HEADERS, **(headers or {})})
    try:
        response = urllib.request.urlopen(req, timeout=30)
    except urllib.error.HTTPError as error:
        response = error
    except OSError:
        return 0, ""
    text = response.read().decode()
    try:
        return response.status, json.loads(text)
    except ValueError:
        return response.status, text


def wait_until(condition, seconds=90):
    """Returns the first true value of condition(), or its last value after the timeout."""
    deadline = time.time() + seconds
    while not (value := condition()) and time.time() < deadline:
        time.sleep(0.2)
    return value


def mesos_state(master):
    return request(master + "/api/v1", "POST", {"type": "GET_STATE"})[1]["get_state"]


def framework_view(state, framework_id):
    """Returns the master's view of one framework, in the form that recordings store under "mesos"."""
    def is_ours(item):
        return item.get("framework_id", item.get("id"))["value"] == framework_id

    frameworks = [f["framework_info"] for f in state["get_frameworks"]["frameworks"]]
    executors = [e["executor_info"] for e in state["get_executors"].get("executors", [])]
    return {
        "framework": next(filter(is_ours, frameworks)),
        "agents": [{
            "id": agent["agent_info"]["id"]["value"],
            "hostname": agent["agent_info"]["hostname"],
            "attributes": agent["agent_info"].get("attributes", []),
            "reserved": [r for r in agent["total_resources"] if r.get("reservations")],
        } for agent in state["get_agents"]["agents"]],
        "tasks": [{key: value for key, value in task.items() if not key.startswith("status")}
                  for task in state["get_tasks"].get("tasks", []) if is_ours(task) and task["state"] in ACTIVE_STATES],
        "executors": list(filter(is_ours, executors)),
    }


def lock_port_block():
    """Returns the first port of an unused block, and the file whose lock reserves the block until it is closed."""
    for first in PORT_BLOCKS:
        lock = open(f"{tempfile.gettempdir()}/stadion-ports-{os.geteuid()}-{first}.lock", "w")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return first, lock
        except OSError:
            lock.close()
    raise RuntimeError("all blocks of ports are in use")


class Cluster:
    """The processes, ports and files of one replay."""

    def __init__(self, stadion, etcd, parent):
        self.stadion, self.etcd = stadion, etcd
        self.directory = tempfile.mkdtemp(dir=parent)
        self.processes = []
        self.first_port, self.port_lock = lock_port_block()
        self.marathon_port, self.master_port, self.server_port = (self.first_port + TASK_PORTS + n for n in range(3))
        self.master = f"http://127.0.0.1:{self.master_port}"
        self.server = f"http://127.0.0.1:{self.server_port}"

    def start(self, command, *args):
        with open(f"{self.directory}/{command}.log", "w") as log:
            self.processes.append(subprocess.Popen([self.stadion, command, *args], cwd=self.directory, stdout=log,
                                                   stderr=subprocess.STDOUT))

    def server_log(self):
        path = self.directory + "/server.log"
        return open(path).read() if os.path.exists(path) else ""

    def close(self):
        """Kills all tasks and stops the processes."""
        for framework in (request(self.master + "/master/frameworks")[1] or {}).get("frameworks", []):
            teardown = {"type": "TEARDOWN", "teardown": {"framework_id": {"value": framework["id"]}}}
            request(self.master + "/api/v1", "POST", teardown)
            wait_until(lambda: not mesos_state(self.master)["get_tasks"].get("tasks"), 10)
        for process in reversed(self.processes):
            process.terminate()
            process.wait(60)
        shutil.rmtree(self.directory, ignore_errors=True)
        self.port_lock.close()


class Scheduler:
    """A subscription to the master, through which the replay acts as the recorded Marathon."""

    def __init__(self, cluster, framework_info):
        self.url = cluster.master + "/api/v1/scheduler"
        self.connection = http.client.HTTPConnection("127.0.0.1", cluster.master_port, timeout=60)
        info = {key: value for key, value in framework_info.items() if key != "id"}
        subscribe = {"type": "SUBSCRIBE", "subscribe": {"framework_info": info}}
        self.connection.request("POST", "/api/v1/scheduler", json.dumps(subscribe), JSON_HEADERS)
        self.stream = self.connection.getresponse()
        self.framework_id = self.next_event()["subscribed"]["framework_id"]

    def next_event(self):
        return json.loads(self.stream.read(int(self.stream.readline())))

    def call(self, kind, body):
        call = {"framework_id": self.framework_id, "type": kind, kind.lower(): body}
        status, text = request(self.url, "POST", call, {"Mesos-Stream-Id": self.stream.getheader("Mesos-Stream-Id")})
        assert status == 202, text

    def close(self):
        self.stream.close()
        self.connection.close()


def unrefined(resource):
    """Returns a resource in the format of a framework without RESERVATION_REFINEMENT, such as Marathon."""
    result = {key: value for key, value in resource.items() if key not in ("allocation_info", "reservations")}
    for reservation in resource.get("reservations", []):
        result["role"] = reservation["role"]
        result["reservation"] = {key: reservation[key] for key in ("principal", "labels") if key in reservation}
    return result


def task_info(recording, task):
    """Returns a TaskInfo that launches a recorded task again. The master does not keep a task's command."""
    task_id = task["task_id"]["value"]
    apps = recording["answers"]["/v2/apps"]["apps"]
    cmd = next((app.get("cmd") for app in apps if task_id.startswith(app["id"][1:].replace("/", "_") + ".")), None)
    ports = task.get("discovery", {}).get("ports", {}).get("ports", [])
    env = {f"PORT{n}": str(port["number"]) for n, port in enumerate(ports)}
    env["HOST"] = next(a["hostname"] for a in recording["mesos"]["agents"] if a["id"] == task["agent_id"]["value"])
    env["MESOS_TASK_ID"] = task_id
    copied = ("name", "task_id", "agent_id", "labels", "discovery", "container", "health_check", "kill_policy")
    return {
        **{key: task[key] for key in copied if key in task},
        "resources": [unrefined(r) for r in task["resources"]],
        "command": {"value": cmd or "exec sleep 100000",
                    "environment": {"variables": [{"name": name, "value": value} for name, value in env.items()]}},
    }


def offer_operations(recording):
    """Returns the operations that create the recorded reservations, volumes and tasks, by agent ID and role."""
    operations, task_groups = {}, {}
    for agent in recording["mesos"]["agents"]:
        for resource in map(unrefined, agent["reserved"]):
            pending = operations.setdefault((agent["id"], resource["role"]), [])
            plain = {key: value for key, value in resource.items() if key != "disk"}
            pending.append({"type": "RESERVE", "reserve": {"resources": [plain]}})
            if "disk" in resource:
                pending.append({"type": "CREATE", "create": {"volumes": [resource]}})
    executors = {e["executor_id"]["value"]: e for e in recording["mesos"]["executors"]}
    for task in recording["mesos"]["tasks"]:
        role = task["resources"][0]["allocation_info"]["role"]
        pending = operations.setdefault((task["agent_id"]["value"], role), [])
        executor_id = task.get("executor_id", {}).get("value")
        if executor_id not in executors:
            pending.append({"type": "LAUNCH", "launch": {"task_infos": [task_info(recording, task)]}})
            continue
        if executor_id not in task_groups:
            executor = executors[executor_id]
            task_groups[executor_id] = []
            pending.append({"type": "LAUNCH_GROUP", "launch_group": {
                "executor": {**executor, "resources": [unrefined(r) for r in executor["resources"]]},
                "task_group": {"tasks": task_groups[executor_id]}}})
        task_groups[executor_id].append(task_info(recording, task))
    return operations


def localize(cluster, recording, framework_id):
    """Returns a copy of the recording with the framework ID, agent IDs and ports of this replay."""
    agent_ids = {a["hostname"]: a["id"] for a in request(cluster.master + "/master/slaves")[1]["slaves"]}
    new_ids = {agent["id"]: agent_ids[agent["hostname"]] for agent in recording["mesos"]["agents"]}
    new_ids[recording["mesos"]["framework"]["id"]["value"]] = framework_id
    shift = cluster.first_port - RECORDED_FIRST_PORT
    text = RECORDED_PORT.sub(lambda m: str(int(m[0]) + shift), json.dumps(recording))
    recording = json.loads(re.sub("|".join(new_ids), lambda m: new_ids[m[0]], text))
    recording["answers"]["/v2/info"]["marathon_config"]["mesos_leader_ui_url"] = cluster.master + "/"
    return recording


def rebuild(cluster, recording):
    """Starts Mesos and acts as Marathon until the recorded tasks run. Returns the localized recording."""
    ports = f"[{cluster.first_port}-{cluster.first_port + TASK_PORTS - 1}]"
    cluster.start("minimesos", "--port", str(cluster.master_port), "--work_dir", cluster.directory + "/mesos",
                  "--agents", "3", "--allocation_interval", "100ms", "--attributes", "rack:r%d",
                  "--resources", "cpus:8;mem:8192;disk:10000;ports:" + ports,
                  *(["--simulated"] if recording["simulated"] else []))
    started = wait_until(lambda: len((request(cluster.master + "/master/slaves")[1] or {}).get("slaves", [])) == 3)
    assert started, "minimesos does not start"
    scheduler = Scheduler(cluster, recording["mesos"]["framework"])
    recording = localize(cluster, recording, scheduler.framework_id["value"])
    operations = offer_operations(recording)
    starting = {task["task_id"]["value"]: task for task in recording["mesos"]["tasks"]}
    deadline = time.time() + 180
    while operations or starting:
        assert time.time() < deadline, f"the cluster could not be rebuilt: {list(operations)} {list(starting)}"
        event = scheduler.next_event()
        for offer in event.get("offers", {}).get("offers", []):
            role = offer.get("allocation_info", recording["mesos"]["framework"]).get("role", "*")
            scheduler.call("ACCEPT", {"offer_ids": [offer["id"]], "filters": {"refuse_seconds": 1},
                                      "operations": operations.pop((offer["agent_id"]["value"], role), [])})
        if status := event.get("update", {}).get("status"):
            assert status["state"] in ("TASK_STARTING", "TASK_RUNNING"), status
            if "uuid" in status:
                scheduler.call("ACKNOWLEDGE", {key: status[key] for key in ("agent_id", "task_id", "uuid")})
            check = starting.get(status["task_id"]["value"], {}).get("health_check")
            awaits_health = check and check.get("delay_seconds", 0) <= 5 and not status.get("healthy")
            if status["state"] == "TASK_RUNNING" and not awaits_health:
                starting.pop(status["task_id"]["value"], None)
    scheduler.close()
    return recording


def serve_responses(port, responses):
    """Starts a stand-in for Marathon that serves the recorded responses."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def do_GET(self):
            path = urllib.parse.unquote(self.path)
            body = responses.get(path, responses.get(path.split("?")[0]))
            self.send_response(404 if body is None else 200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps({"message": "URI not found"} if body is None else body).encode())

    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def take_over(cluster, recording):
    """Runs import and restore, and starts the server. Returns the losses that the import reported."""
    archive = cluster.directory + "/state.tar.gz"
    principal = ["--mesos_authentication_principal", recording["mesos"]["framework"]["principal"]]
    # If tasks were relaunched after the responses were recorded, the import must not see them on the master.
    no_master = ["--mesos_url", "http://127.0.0.1:1"] if recording.get("mesos is later") else []
    marathon = serve_responses(cluster.marathon_port, recording["answers"])
    imported = subprocess.run([cluster.stadion, "import", "--from", f"http://127.0.0.1:{cluster.marathon_port}",
                               *principal, *no_master, archive], capture_output=True, text=True)
    marathon.shutdown()
    marathon.server_close()
    assert imported.returncode == 0, "the import fails: " + imported.stderr
    store = ["--etcd_endpoints", cluster.etcd, "--etcd_prefix", "/" + os.path.basename(cluster.directory)]
    subprocess.run([cluster.stadion, "recover", *store, archive], capture_output=True, check=True)
    cluster.start("server", *store, *principal, *recording["flags"], "--master", f"127.0.0.1:{cluster.master_port}",
                  "--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", str(cluster.server_port),
                  "--reconciliation_initial_delay", "1000", "--min_revive_offers_interval", "200")
    assert wait_until(lambda: request(cluster.server + "/v2/apps")[0] == 200), "the server does not start"
    return [line for line in imported.stderr.splitlines() if line.startswith("not taken over")]
