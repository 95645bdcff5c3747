import { once } from 'node:events'
import { defineHarness } from '../../harness/define-harness.ts'
import { decimal, flag, integer, text, untimed } from '../../harness/options.ts'
import { percentile } from '../../support/checkers/statistics.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { checkByGrpc, openGrpc, openSocket, openTls } from './endpoint-clients.ts'
import {
  cpuMsOf,
  httpOf,
  type Ports,
  peakMemoryMib,
  type SecuredBroker,
  startSecuredBroker,
} from './secured-broker.ts'

/** The flooder's Redis script and the other user's latency limit. This script is just too short to need a turn. */
const SHORT_SCRIPT = { source: 'for i = 1, 3680000 do end', p99MsMax: 50 }
/** A script that has a turn may block the broker for 250 ms (ADR 85). */
const ENDLESS_SCRIPT = { source: 'while true do end', p99MsMax: SHORT_SCRIPT.p99MsMax + 250 }
const PAUSE_MS = 10
const FLOODER = 'flooder'
const USER = 'user'
/** With all probes of the HTTP listener, one user would have a backlog, and would be scheduled like a flooder. */
const SOCKET_USER = 'caller'

/** Sends one request, and resolves to whether it succeeded. */
type Probe = () => Promise<boolean>

async function probesOf(ports: Ports): Promise<Readonly<Record<string, Probe>>> {
  const http = (method: string, path: string, body?: unknown): Probe => {
    const send = httpOf(ports.http, USER)
    return async () => (await send(method, path, body))[0] < 300
  }
  // The probes run concurrently. On a shared connection, each would take the other's reply for its own.
  const redis = async (command: string): Promise<Probe> => {
    const tls = openTls(ports.redis)
    const send = async (line: string): Promise<boolean> => {
      tls.write(`${line}\r\n`)
      return !String(await once(tls, 'data')).startsWith('-')
    }
    await send(`AUTH ${USER} ${USER}`)
    return () => send(command)
  }
  const client = await openSocket(ports.http, SOCKET_USER)
  const socket = async (method: string, path: string, body: unknown): Promise<boolean> => {
    const response = await Promise.race([client.call(method, path, JSON.stringify(body)), client.closed])
    return response !== undefined && response.status < 300
  }
  const lock = httpOf(ports.http, USER)
  let lockCount = 0
  const session = openGrpc(ports.grpc)
  return {
    'http limit check': http('POST', `/v1/limit-checks?domain=${USER}`, { name: 'api', key: 'k' }),
    'http counter': http('POST', `/v1/counters/${USER}`, { name: 'c' }),
    'http lock': async () =>
      (await lock('PUT', `/v1/locks/${USER}-${++lockCount}`, { ttl_ms: 1_000 }))[0] < 300,
    'http produce': http('POST', `/v1/topics/${USER}/records`, { value: 'v' }),
    'http consume': http('GET', `/v1/topics/${USER}/records?limit=1`),
    'socket limit check': () =>
      socket('POST', `/v1/limit-checks?domain=${SOCKET_USER}`, { name: 'api', key: 'k' }),
    'socket lock': () => socket('PUT', `/v1/locks/${SOCKET_USER}-${++lockCount}`, { ttl_ms: 1_000 }),
    'socket job': () => socket('POST', `/v1/queues/${SOCKET_USER}/jobs`, { payload: 1 }),
    'redis counter': await redis(`COUNTER.INCR ${USER}:c`),
    'redis key': await redis(`INCR ${USER}:k`),
    'grpc limit check': () => checkByGrpc(session, USER),
  }
}

async function measure(pid: number, probe: Probe, seconds: number) {
  const latenciesMs: number[] = []
  const cpuMs: number[] = []
  let errors = 0
  for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; await sleep(PAUSE_MS)) {
    const startCpuMs = cpuMsOf(pid)
    const startMs = performance.now()
    if (!(await probe().catch(() => false))) errors++
    latenciesMs.push(performance.now() - startMs)
    cpuMs.push(cpuMsOf(pid) - startCpuMs)
  }
  const ms = (share: number, of = latenciesMs): number => Number(percentile(of, share).toFixed(1))
  return {
    requests: latenciesMs.length,
    errors,
    p50Ms: ms(0.5),
    p99Ms: ms(0.99),
    maxMs: ms(1),
    p50CpuMs: ms(0.5, cpuMs),
    p99CpuMs: ms(0.99, cpuMs),
  }
}

/** Resolves to the report of `pause-monitor.cts` for the time since the previous call. */
async function takeLongestPause({ pid, readLog }: SecuredBroker): Promise<string> {
  const { length } = readLog()
  process.kill(pid, 'SIGUSR2')
  for (;;) {
    const report = /(longest pause: .*)\n/.exec(readLog().slice(length))
    if (report !== null) return report[1]!
    // Throws if the broker has exited.
    process.kill(pid, 0)
    await sleep(PAUSE_MS)
  }
}

async function measureAll(
  broker: SecuredBroker,
  title: string,
  probes: Readonly<Record<string, Probe>>,
  seconds: number,
) {
  await takeLongestPause(broker)
  const measured = Object.entries(probes).map(
    async ([name, probe]) => [name, await measure(broker.pid, probe, seconds)] as const,
  )
  const results = Object.fromEntries(await Promise.all(measured))
  console.log(`${title}, ${await takeLongestPause(broker)}`)
  console.table(results)
  return Object.values(results)
}

export const harness = defineHarness({
  details: `Runs pipelined loads as one user, without quotas, and measures two other users and the longest event loop pause.
Fails if a request of another user fails, or its p99 reaches ${SHORT_SCRIPT.p99MsMax} ms.`,
  options: {
    seconds: decimal('the duration of the measurement', 15),
    'warm-up': decimal('seconds of flooding before the measurement', 5),
    connections: integer('connections per load', 20),
    only: text('run only the loads whose name contains TEXT', ''),
    'endless-scripts': flag(
      `send Redis scripts that never end; the p99 limit is ${ENDLESS_SCRIPT.p99MsMax} ms`,
    ),
    broker: text('the launcher of the build to measure', builtFile('bin/millrace.cjs')),
    untimed,
  },
  async run(options) {
    const { source, p99MsMax } = options['endless-scripts'] ? ENDLESS_SCRIPT : SHORT_SCRIPT
    const nodeArgs = ['--require', builtFile('test/process/hostile/pause-monitor.cjs'), options.broker]
    const broker = await startSecuredBroker([FLOODER, USER, SOCKET_USER], {}, nodeArgs)
    try {
      const probes = await probesOf(broker.ports)
      await measureAll(broker, 'alone', probes, 2)
      const args = [JSON.stringify(broker.ports), FLOODER, `${options.connections}`, options.only, source]
      const flooder = new Child(process.execPath, [
        builtFile('test/process/hostile/flooder-main.js'),
        ...args,
      ])
      await measureAll(broker, 'while the flood starts', probes, options['warm-up'])
      const results = await measureAll(broker, 'during the flood', probes, options.seconds)
      const [, metrics] = await httpOf(broker.ports.http, 'admin')('GET', '/metrics')
      flooder.process.stdin!.end()
      console.log(`responses to the flooder: ${await flooder.nextLine()}`)
      console.log(metrics.match(/^millrace_endpoint_(rejections|request_memory).*/gm)?.join('\n'))
      console.log(`peak memory of the broker: ${await peakMemoryMib(broker.pid)} MiB`)
      return !results.some(({ errors, p99Ms }) => errors > 0 || (p99Ms >= p99MsMax && !options.untimed))
    } finally {
      await broker.stop()
    }
  },
})
