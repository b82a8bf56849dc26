// generated.mts URL: uses openapi-fetch with the types that openapi-typescript has written to stadion.d.ts.
import createClient from "openapi-fetch";
import type { paths } from "./stadion.js";

declare const process: { argv: string[] };

const client = createClient<paths>({ baseUrl: process.argv[2] });

function expect(got: unknown, want: unknown) {
  if (JSON.stringify(got) !== JSON.stringify(want)) {
    throw new Error(`got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`);
  }
}

async function call<T>(request: Promise<{ data?: T; error?: unknown }>): Promise<T> {
  const { data, error } = await request;
  if (data === undefined) {
    throw new Error(`the request failed: ${JSON.stringify(error)}`);
  }
  return data;
}

// deploy sends a change and waits for its deployment.
async function deploy(request: Promise<{ data?: unknown; error?: unknown }>) {
  await call(request);
  const deadline = Date.now() + 60_000;
  while ((await call(client.GET("/v2/deployments"))).length > 0) {
    if (Date.now() > deadline) {
      throw new Error("the deployment did not finish");
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

async function runningTasks() {
  const { apps } = await call(client.GET("/v2/apps", { params: { query: { id: "/typescript" } } }));
  return apps.map((app) => `${app.id} ${app.tasksRunning}`).sort();
}

const at = (id: string) => ({ path: { id } });
const sleeper = { cmd: "sleep 1000", cpus: 0.1, mem: 32 };

await deploy(client.POST("/v2/apps", { body: { id: "/typescript/web", ...sleeper, env: { MODE: "test" }, labels: { tier: "web" } } }));
await deploy(client.PUT("/v2/apps/{id}", { params: at("/typescript/web"), body: { instances: 2 } }));
expect(await runningTasks(), ["/typescript/web 2"]);

const groups = [{ id: "back", apps: [{ id: "worker", ...sleeper }] }];
await deploy(client.POST("/v2/groups", { body: { id: "/typescript/shop", groups } }));
await deploy(client.PUT("/v2/groups/{id}", { params: at("/typescript/shop"), body: { scaleBy: 2 } }));
expect(await runningTasks(), ["/typescript/shop/back/worker 2", "/typescript/web 2"]);
expect((await call(client.GET("/v2/groups"))).groups[0].groups[0].groups[0].apps[0].instances, 2);

await deploy(client.DELETE("/v2/apps/{id}", { params: at("/typescript/web") }));
await deploy(client.DELETE("/v2/groups/{id}", { params: at("/typescript") }));
expect(await runningTasks(), []);
expect((await call(client.GET("/v2/groups"))).groups, []);
