import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { tryOrNull } from '../../../src/base/errors.ts'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { CAPACITY_TIMEOUT_MS } from './capacity-broker.ts'

const LIMIT_BYTES = 512 * 1024 ** 2
const REFUSAL = /service\.memory\.bytes=134217728/
const WAIT = { timeout: 120_000, interval: 500 }

/** Creates a cgroup with the memory limit below that of this process. Returns null if that is not allowed. */
function createCgroup(): string | null {
  const own = tryOrNull(() => readFileSync('/proc/self/cgroup', 'utf8')) ?? ''
  const v1 = /^\d+:memory:(.*)$/m.exec(own)?.[1]
  const parent = v1 === undefined ? /^0::(.*)$/m.exec(own)?.[1] : join('memory', v1)
  if (parent === undefined) return null
  const path = join('/sys/fs/cgroup', parent, `millrace-test-${process.pid}`)
  try {
    mkdirSync(path)
    const limit = join(path, v1 === undefined ? 'memory.max' : 'memory.limit_in_bytes')
    writeFileSync(limit, `${LIMIT_BYTES}`, { flag: 'r+' })
    return path
  } catch {
    if (existsSync(path)) rmdirSync(path)
    return null
  }
}

function range(batch: number, size: number): number[] {
  return Array.from({ length: size }, (_, index) => batch * size + index)
}

it.for(['keyspace', 'schedules', 'jobs'])(
  'survives 512 MiB with every service full, %s first, and recovers after a deletion',
  { timeout: CAPACITY_TIMEOUT_MS },
  async (first, { skip, annotate }) => {
    const cgroup = createCgroup()
    if (cgroup === null) return skip('this user may not create a cgroup with a memory limit')
    const dataDirectory = await mkdtemp(join(tmpdir(), 'millrace-'))
    onTestFinished(async () => {
      rmdirSync(cgroup)
      await rm(dataDirectory, { recursive: true, force: true })
    })
    const [httpPort, respPort, receiverPort] = await freePorts(3)
    const receiver = createServer((_, response) => response.end()).listen(receiverPort!, '127.0.0.1')
    onTestFinished(() => void receiver.close())
    const receiverUrl = `http://127.0.0.1:${receiverPort}`
    const url = `http://127.0.0.1:${httpPort}`
    const start = async () => {
      const enter = `echo $$ > ${cgroup}/cgroup.procs && exec "$0" "$@"`
      const broker = await startBroker({
        program: ['sh', '-c', enter, process.execPath, builtFile('bin/millrace.cjs')],
        settings: {
          'egress.allowed.networks': '127.0.0.0/8',
          'http.listener': `127.0.0.1:${httpPort}`,
          'resp.listener': `127.0.0.1:${respPort}`,
        },
        dataDirectory,
        readyMs: WAIT.timeout,
      })
      onTestFinished(() => broker.kill())
      return broker
    }
    let broker = await start()

    /** Resolves to the body of the response, which has the error of a rejected request or item. */
    const call = async (method: string, path: string, body?: unknown) => {
      const content = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      const response = await fetch(`${url}/v1/${path}`, { method, ...(body !== undefined && content) })
      const text = await response.text()
      if (!response.ok) expect(text).toMatch(REFUSAL)
      return text
    }
    const callEach = async (batch: number, one: (item: number) => Promise<string>) =>
      (await Promise.all(range(batch, 50).map(one))).join()
    const redis = async (commands: string[][]) => {
      const socket = await RespSocket.open('127.0.0.1', respPort!)
      const replies = await socket.pipeline(commands).finally(() => socket.close())
      return replies.map(({ text }) => text).join()
    }
    const cli = (line: string, input: string[] = []) => runCli(broker.port, line, { input })
    const health = async () => Object.values(await cli('cluster health')).join()
    const rejectionsOf = async (service: string) => {
      const text = await (await fetch(`${url}/metrics`)).text()
      const pattern = new RegExp(`^millrace_service_memory_rejections_total.*"${service}".* [1-9]`, 'm')
      return pattern.test(text) ? 'service.memory.bytes=134217728' : ''
    }

    await cli('topic create events --delay')
    /** Each adds a batch of state, and resolves to the responses. */
    const fillers: Record<string, (batch: number) => Promise<string>> = {
      // Hashes are on the heap, unlike short strings.
      keyspace: (batch) =>
        redis(range(batch, 500).map((key) => ['HSET', `${key}`, 'v', `${key}`.padEnd(175)])),
      schedules: (batch) =>
        call('POST', 'schedules', {
          schedules: range(batch, 50).map((id) => ({
            id: `s${id}`,
            pattern: '@yearly',
            target: { topic: 'events' },
          })),
        }),
      jobs: async (batch) =>
        (await call('PUT', `queues/q${batch % 8}`, {})) +
        (await call('POST', `queues/q${batch % 8}/job-batches`, {
          jobs: range(batch, 1_000).map((id) => ({ payload: id, deduplication_id: `${id}` })),
        })),
      counters: (batch) => callEach(batch, (id) => call('POST', `counters/n${id}`, { name: 'visits' })),
      limits: (batch) =>
        callEach(batch, (id) => call('PUT', `limits/l${id}?domain=d${id % 16}`, { limit: 1, window: '1h' })),
      locks: (batch) =>
        callEach(batch, (id) => call('PUT', `locks/l${id}`, { owner: 'a', ttl_ms: 3_600_000 })),
      webhooks: (batch) =>
        callEach(batch, (id) =>
          call('PUT', `webhooks/w${id}`, { url: `${receiverUrl}/${id}`, topics: ['events'] }),
        ),
      delayed: async () => {
        await cli('produce delay.events --header deliver-after=7d', ['v\n'.repeat(1_000)])
        return rejectionsOf('delayed')
      },
    }
    const batches = new Map<string, number>()
    const addBatch = (name: string) => {
      batches.set(name, (batches.get(name) ?? -1) + 1)
      return fillers[name]!(batches.get(name)!)
    }
    const fill = async (name: string) => {
      while (!REFUSAL.test(await addBatch(name)));
    }

    for (const name of new Set([first, ...Object.keys(fillers)])) await fill(name)
    for (const [name, batch] of batches)
      expect(batch, `the batches of ${name} that fitted`).toBeGreaterThan(0)
    expect(await health()).toContain('Raise service.memory.bytes')
    const peak = /VmHWM:.*/.exec(readFileSync(`/proc/${broker.pid}/status`, 'utf8'))![0]
    await annotate(`${peak}, batches: ${[...batches].join(' ')}`)

    await broker.kill()
    broker = await start()
    expect((await Scrape.of(url)).value('millrace_service_memory_budget_bytes')).toBe(LIMIT_BYTES / 4)
    await fill('keyspace')
    await fill('counters')

    for (const batch of range(0, batches.get('keyspace')! + 1))
      await redis([['DEL', ...range(batch, 500).map(String)]])
    for (const batch of range(0, Math.min(100, batches.get('schedules')!)))
      await callEach(batch, (id) => call('DELETE', `schedules/s${id}`))
    for (const queue of range(0, 8)) await call('DELETE', `queues/q${queue}`)
    for (const name of ['keyspace', 'counters', 'schedules', 'locks'])
      await expect.poll(() => addBatch(name), WAIT).not.toMatch(REFUSAL)
    expect(await broker.stop()).toBe(0)
  },
)
