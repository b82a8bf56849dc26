"""Makes the read calls of marathon-python and follows its event stream. The argument is the URL of a server that has
the recorded estate. The client passes every field of a response to a constructor, so an unknown field is an error."""
import signal
import sys

import marathon
from marathon.models import MarathonApp

signal.alarm(120)
client = marathon.MarathonClient(sys.argv[1])

assert client.get_info().version.startswith("1.6.")
assert client.get_leader()
apps = client.list_apps(embed_tasks=True, embed_counts=True, embed_deployments=True, embed_readiness=True,
                        embed_last_task_failure=True, embed_failures=True, embed_task_stats=True)
assert len(apps) == 4, apps
for app in apps:
    assert client.get_app(app.id, embed_tasks=True, embed_task_stats=True).id == app.id
    assert client.get_version(app.id, client.list_versions(app.id)[0]).id == app.id
    client.list_tasks(app.id)
assert client.list_tasks()
assert client.list_endpoints()
assert [group.id for group in client.list_groups()] == ["/team"]
assert client.get_group("/team").apps[0].id == "/team/bridge"

client.create_app("/waiting", MarathonApp(cmd="sleep 1000", cpus=1000, mem=32))
assert client.list_deployments()
assert "/waiting" in [item.app.id for item in client.list_queue(embed_last_unused_offers=True)]

missing = {"api_post_event", "group_change_success", "deployment_info", "deployment_step_success", "deployment_success",
           "deployment_failed", "status_update_event", "instance_changed_event", "app_terminated_event"}
for event in client.event_stream():
    if event.event_type == "event_stream_attached":
        client.create_app("/running", MarathonApp(cmd="sleep 1000", cpus=0.1, mem=32))
        client.delete_app("/waiting", force=True)
    missing.discard(event.event_type)
    if not missing:
        break
assert not missing, missing
