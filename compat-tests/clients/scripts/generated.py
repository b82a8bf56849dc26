"""generated.py URL: uses the client that openapi-python-client has written to the package stadion_client."""
import importlib
import inspect
import pkgutil
import sys
import time

from stadion_client import Client, api, models
from stadion_client.api.apps import delete_v2_apps_by_id, get_v2_apps, get_v2_apps_by_id, post_v2_apps, put_v2_apps_by_id
from stadion_client.api.deployments import get_v2_deployments
from stadion_client.api.groups import delete_v2_groups_by_id, get_v2_groups, post_v2_groups, put_v2_groups_by_id
from stadion_client.api.pods import post_v2_pods
from stadion_client.api.tasks import get_v2_tasks

client = Client(base_url=sys.argv[1], timeout=60)


def expect(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def call(operation, result_type, *args, **kwargs):
    result = operation.sync(*args, client=client, **kwargs)
    assert isinstance(result, result_type), f"{operation.__name__} returned {result!r}, want a {result_type.__name__}"
    return result


def deploy(operation, result_type, *args, **kwargs):
    """Sends a change and waits for its deployment."""
    call(operation, result_type, *args, **kwargs)
    deadline = time.monotonic() + 60
    while call(get_v2_deployments, list):
        assert time.monotonic() < deadline, f"the deployment of {operation.__name__} did not finish"
        time.sleep(0.1)


def running_tasks():
    return {app.id: app.tasks_running for app in call(get_v2_apps, models.AppList, id="/python").apps}


def read_everything(ids):
    """Calls each GET operation that returns JSON and needs at most an ID. The client raises an error if it cannot decode a response."""
    decoded = 0
    for info in pkgutil.walk_packages(api.__path__, api.__name__ + "."):
        operation = importlib.import_module(info.name)
        if not info.name.rpartition(".")[2].startswith("get_v2") or not hasattr(operation, "sync"):
            continue

        signature = inspect.signature(operation.sync)
        variables = [p.name for p in signature.parameters.values() if p.kind != p.KEYWORD_ONLY]
        if "Any" in str(signature.return_annotation) or variables not in ([], ["id"]):
            continue

        for arguments in [[id] for id in ids] if variables else [[]]:
            decoded += operation.sync_detailed(*arguments, client=client).status_code == 200
    assert decoded >= 50, f"only {decoded} requests succeeded"


web = models.AppRequest(
    id="/python/web", cmd="sleep 1000", cpus=0.1, mem=32, env=models.AppRequestEnvType0.from_dict({"MODE": "test"}),
    health_checks=[models.AppHealthCheckRequest(protocol="COMMAND", command=models.AppHealthCheckCommandRequest(value="true"),
                                                delay_seconds=0)])
deploy(post_v2_apps, models.AppInfo, body=web)
call(put_v2_apps_by_id, models.DryRun, web.id, body=models.AppRequest(instances=3), dry_run=True)
deploy(put_v2_apps_by_id, models.DeploymentResult, web.id, body=models.AppRequest(instances=2))
expect(running_tasks(), {web.id: 2})

# Scaling must not reset the other fields to their defaults.
app = call(get_v2_apps_by_id, models.AppResponse, web.id).app
expect((app.cpus, app.mem, app.env["MODE"], len(app.health_checks)), (0.1, 32, "test", 1))
expect([task.app_id for task in call(get_v2_tasks, models.TaskList, status="running").tasks], [web.id] * 2)
call(post_v2_apps, models.Error, body=web)

worker = models.AppRequest(id="worker", cmd="sleep 1000", cpus=0.1, mem=32)
shop = models.GroupRequest(id="/python/shop", groups=[models.GroupRequest(id="back", apps=[worker])])
deploy(post_v2_groups, models.DeploymentResult, body=shop)
deploy(put_v2_groups_by_id, models.DeploymentResult, shop.id, body=models.GroupRequest(scale_by=2))
expect(running_tasks(), {web.id: 2, "/python/shop/back/worker": 2})
expect(call(get_v2_groups, models.Group).groups[0].groups[0].groups[0].apps[0].instances, 2)

pod = models.PodRequest(id="/python/shop/pod", containers=[models.PodContainerRequest(
    name="main", resources=models.PodContainerResourcesRequest(cpus=0.1, mem=32),
    exec_=models.PodContainerExecRequest(command=models.AppCheckExecCommandRequest(shell="sleep 1000")))])
deploy(post_v2_pods, models.Pod, body=pod)
read_everything([web.id, shop.id, pod.id])

deploy(delete_v2_apps_by_id, models.DeploymentResult, web.id)
deploy(delete_v2_groups_by_id, models.DeploymentResult, "/python")
expect(running_tasks(), {})
expect(call(get_v2_groups, models.Group).groups, [])
