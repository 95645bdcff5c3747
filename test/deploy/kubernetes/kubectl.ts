import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { run } from '../../support/runtime/child-process.ts'
import { sleep } from '../../support/runtime/wait.ts'

const TIMEOUT_MS = 420_000

export interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string }
  readonly spec: {
    readonly nodeName: string
    readonly containers: readonly { livenessProbe: Probe; readinessProbe: Probe }[]
  }
  readonly status: {
    readonly podIP?: string
    readonly containerStatuses: readonly { containerID: string; restartCount: number }[]
  }
}

interface Probe {
  readonly httpGet: { readonly path: string }
}

/** Runs a script that stops at its first error, and resolves to its output without the final line break. */
export async function shell(script: string, input = ''): Promise<string> {
  return (await run('sh', ['-ec', script], { input, timeoutMs: TIMEOUT_MS })).stdout.trimEnd()
}

/** Runs a script in the first container of a pod. */
export async function exec(pod: string, script: string): Promise<string> {
  const args = ['exec', pod, '--', 'sh', '-ec', script]
  return (await run('kubectl', args, { timeoutMs: TIMEOUT_MS })).stdout.trimEnd()
}

export async function create(...items: readonly object[]): Promise<void> {
  await shell('kubectl create -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
}

/** Resolves to the objects that `kubectl get` finds with these arguments, ordered by name. */
export async function list<Item>(args: string): Promise<Item[]> {
  return (JSON.parse(await shell(`kubectl get ${args} -o json`)) as { items: Item[] }).items
}

export function podsOf(component: 'broker' | 'backup'): Promise<Pod[]> {
  return list(`pods -l app.kubernetes.io/instance=millrace,app.kubernetes.io/component=${component}`)
}

/** Waits until the StatefulSet `name` is rolled out, and its brokers report a healthy cluster. */
export async function awaitBrokers(name = 'millrace', count = 3): Promise<void> {
  await shell(`kubectl rollout status statefulset/${name}`)
  // Until the kubelet reports the restart of a container, its pod counts as ready, but "kubectl exec" fails.
  await eventually(`${name}-0 runs`, () => exec(`${name}-0`, ':').catch(String), '')
  await exec(`${name}-0`, `millrace cluster health --brokers ${count} --wait 5m`)
}

export async function eventually<Value>(
  what: string,
  read: () => Promise<Value>,
  expected: Value,
): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  for (let value = await read(); !isDeepStrictEqual(value, expected); value = await read()) {
    if (performance.now() > deadlineMs) assert.deepEqual(value, expected, `${what}: ${JSON.stringify(value)}`)
    await sleep(1_000)
  }
}
