import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { BrokerCluster } from '../../support/brokers/broker-cluster.ts'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { builtFile } from '../../support/runtime/package-root.ts'

const MIB = 1024 * 1024
const PATIENCE = { timeout: 60_000, interval: 200 }
vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 })

/** JSON texts of exactly 16 MiB. */
const VALUES = {
  text: `"${'é'.repeat(8 * MIB - 4)}needle"`,
  numbers: `[${'1,'.repeat(8 * MIB - 2)}10]`,
  escapes: `"${'\\n'.repeat(8 * MIB - 1)}"`,
}

let directory: string
let cluster: BrokerCluster
let httpPorts: number[]

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'millrace-'))
  const ports = await freePorts(9)
  httpPorts = ports.slice(6)
  const hosts = httpPorts.map((httpPort, at) => ({
    host: '127.0.0.1',
    port: ports[at]!,
    peerPort: ports[3 + at]!,
    httpPort,
  }))
  cluster = new BrokerCluster({ directory, hosts })
  await cluster.startAll()
  await cli(`cluster health --wait 1m -b ${cluster.bootstrap}`)
  await cli(`topic create letters --partitions 3 -b ${cluster.bootstrap}`)
})

afterAll(async () => {
  await cluster.killAll()
  await rm(directory, { recursive: true })
})

async function cli(line: string, input = ''): Promise<string> {
  const args = [builtFile('bin/millrace.cjs'), ...line.split(' ')]
  const running = promisify(execFile)(process.execPath, args, { maxBuffer: 200 * MIB })
  running.child.stdin!.end(input)
  return (await running).stdout
}

/** Sends a request, and repeats it while the status is 503. */
function call(port: number | undefined, request: string, body?: string | Blob, headers = {}) {
  const [method, path] = request.split(' ') as [string, string]
  return vi.waitFor(async () => {
    // A stream is sent in chunks.
    const content = { body: body instanceof Blob ? body.stream() : body, duplex: 'half' }
    const init = { method, headers: { 'content-type': 'application/json', ...headers }, ...(body && content) }
    const response = await fetch(`http://127.0.0.1:${port}/v1/queues${path}`, init as RequestInit)
    const text = await response.text()
    expect(response.status, text.slice(0, 300)).not.toBe(503)
    return { status: response.status, text }
  }, PATIENCE)
}

async function take(port: number | undefined, queue: string) {
  const { text } = await call(port, `POST /${queue}/take`, '{"max_jobs":10,"lease_ms":120000}')
  const [start, payload] = text.split(',"payload":') as [string, string]
  const { id, token } = JSON.parse(`${start}}]}`).jobs[0]
  return { id, fields: `"id":"${id}","token":${token}`, payload: payload.slice(0, -'}]}\n'.length) }
}

it.each(Object.entries(VALUES).map(([name, value], at) => ({ name, value, at })))(
  'passes a payload and a result of 16 MiB through each broker: $name',
  async ({ name, value, at }) => {
    const port = httpPorts[at]
    await call(port, `PUT /${name}`, '{}')
    const enqueue = () =>
      call(port, `POST /${name}/jobs`, `{"payload":${value}}`, { 'idempotency-key': name })
    expect(await enqueue()).toEqual(await enqueue())
    const job = await take(port, name)
    expect(job.payload === value).toBe(true)
    const report = `{"reports":[{${job.fields},"action":"complete","result":${value}}]}`
    expect((await call(port, `POST /${name}/reports`, report)).text).toContain('"status":"ok"')
    const { text } = await call(port, `GET /${name}/jobs/${job.id}`)
    expect(text.endsWith(`"payload":${value},"result":${value}}\n`)).toBe(true)
    expect(JSON.parse((await call(port, `GET /${name}/jobs/${job.id}?omit_large=true`)).text)).toMatchObject({
      payload_omitted: true,
      result_omitted: true,
      attempts: [{ outcome: 'completed' }],
    })
    const { jobs } = JSON.parse((await call(port, `GET /${name}/jobs?search=NEEDLE`)).text)
    expect(jobs).toMatchObject(name === 'text' ? [{ payload: null, payload_omitted: true }] : [])
  },
)

it('rejects a larger payload until the setting is raised, and still serves it after it is lowered', async () => {
  await call(httpPorts[0], 'PUT /limit', '{}')
  const enqueue = (bytes: number) =>
    call(httpPorts[1], 'POST /limit/jobs', `{"payload":"${'x'.repeat(bytes - 2)}"}`)
  for (const bytes of [16 * MIB + 1, 20 * MIB])
    expect(await enqueue(bytes)).toMatchObject({
      status: 413,
      text: expect.stringContaining('service.value.bytes.max'),
    })
  const setLimit = (bytes: number) =>
    cli(`config set broker all service.value.bytes.max=${bytes} -b ${cluster.bootstrap}`)
  await setLimit(20 * MIB)
  await vi.waitFor(async () => expect((await enqueue(20 * MIB)).status).toBe(200), PATIENCE)
  await setLimit(16 * MIB)
  expect((await take(httpPorts[2], 'limit')).payload.length).toBe(20 * MIB)
})

it('accepts concurrent payloads of one user, and writes their dead letters', async () => {
  await call(httpPorts[0], 'PUT /failing', '{"retry":{"attempts":1},"dead_letter":"letters"}')
  const body = `{"payload":${VALUES.text}}`
  const bodies = [body, new Blob([body]), body, new Blob([body]), body, body]
  const responses = await Promise.all(bodies.map((each) => call(httpPorts[1], 'POST /failing/jobs', each)))
  expect(responses.map(({ status }) => status)).toEqual(bodies.map(() => 200))
  for (const { fields } of await Promise.all(bodies.map(() => take(httpPorts[2], 'failing'))))
    await call(httpPorts[0], 'POST /failing/reports', `{"reports":[{${fields},"action":"fail"}]}`)
  const letters = await cli(`consume letters --from beginning --count 6 -b ${cluster.bootstrap}`)
  expect(letters.split(VALUES.text).length).toBe(7)
})

it('enqueues, runs and describes a large job with the CLI', async () => {
  const http = `--http 127.0.0.1:${httpPorts[0]}`
  await cli(`queue set shell ${http}`)
  const id = (await cli(`job enqueue shell ${http}`, VALUES.text)).trim()
  await cli(`job worker shell --run cat --save-output --count 1 ${http}`)
  expect((await cli(`job describe shell ${id} ${http}`)).split(VALUES.text).length).toBe(3)
})

it('keeps a large payload through the loss of each broker, a backup and a restore', async () => {
  await call(httpPorts[0], 'PUT /kept', '{}')
  const { id } = JSON.parse((await call(httpPorts[0], 'POST /kept/jobs', `{"payload":${VALUES.text}}`)).text)
  const hasPayload = async (port?: number) =>
    (await call(port, `GET /kept/jobs/${id}`)).text.includes(VALUES.text)
  for (const broker of cluster.ids) {
    await cluster.kill(broker)
    expect(await hasPayload(httpPorts[broker % 3])).toBe(true)
    await cluster.start(broker)
  }
  const repository = join(directory, 'backups')
  const dataDirectory = join(directory, 'restored')
  await cli(`backup create ${repository} -b ${cluster.bootstrap} --http 127.0.0.1:${httpPorts[0]}`)
  await cli(`backup restore ${repository} --data ${dataDirectory}`)
  const restored = await startBroker({ dataDirectory, settings: { 'http.listener': '127.0.0.1:0' } })
  onTestFinished(() => restored.kill())
  expect(await hasPayload(restored.httpPort)).toBe(true)
})
