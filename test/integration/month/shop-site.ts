import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text as readText } from 'node:stream/consumers'
import { expect, onTestFinished } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { runCli } from '../../../src/cli/program.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { diskWith, loadFiles } from '../../compatibility/data-set/data-set.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { settled } from '../../support/runtime/wait.ts'

const TUTORIAL = readFileSync(`${packageRoot}/docs/getting-started.md`, 'utf8')
const SKIP_STEP_MS = 600_000
const RECOVERY = { timeout: 60_000 }
const SECRETS_KEY = '/data/secrets.key'

/** Is appended to the tutorial's program, which sends no mail and counts nothing. It uses only default settings. */
const ADDITIONS = `
const { counters } = new Millrace({ url: 'http://127.0.0.1:9644' })
await queues.set('mail')
app.post('/mails', express.json(), async ({ body }, response) => {
  await jobs.enqueueMany('mail', body.map((payload) => ({ payload })))
  response.end()
})
jobs.worker('mail', async ({ id, payload }) => {
  const { ok } = await fetch(process.env.MAIL_URL, { method: 'POST', body: payload })
  if (!ok) throw new Error('the mail server is down')
  await counters.increment('usage', 'mails', 1, { idempotencyKey: id })
}, { concurrency: 50, onError() {} })

// The signature check compares timestamps with the simulated time.
let aheadMs = Number(process.env.AHEAD_MS)
const realNow = Date.now
Date.now = () => realNow() + aheadMs
app.post('/clock', express.json(), ({ body }, response) => {
  aheadMs = body.aheadMs
  response.end()
})
console.log('deployed')`

/** Starts a server outside the shop. It keeps the body of each request that it accepts. */
export async function startOutsideServer() {
  const state = { url: '', isUp: true, received: [] as string[] }
  const server = createServer(async (request, response) => {
    const body = await readText(request)
    if (state.isUp) state.received.push(body)
    response.writeHead(state.isUp ? 200 : 503).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  state.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  return state
}

/** The tutorial's broker and program, on a clock that runs in real time and can also skip ahead. */
export class ShopSite {
  readonly environment: ManualEnvironment
  readonly #directory = testDirectory()
  readonly #mailUrl: string
  #broker: MemoryBroker | null = null
  #shop: Child | null = null
  #shopPort = 0
  /** The events that Acme received in earlier deployments, which keep them only in memory. */
  readonly #earlierInbox: object[] = []

  constructor(startMs: number, mailUrl: string) {
    this.environment = new ManualEnvironment({ wallMs: startMs })
    this.#mailUrl = mailUrl
    let lastMs = performance.now()
    const ticker = setInterval(() => {
      const elapsedMs = performance.now() - lastMs
      lastMs += elapsedMs
      this.environment.advance(elapsedMs)
    }, 1)
    onTestFinished(async () => {
      await this.#shop?.kill('SIGKILL')
      await this.#broker?.stop()
      clearInterval(ticker)
    })
  }

  /** Starts a broker with the one setting of the tutorial. */
  async startBroker(fileSystem = new MemoryFileSystem()): Promise<void> {
    const [, name, value] = /^npm ci && npm start -- --data \S+ --set (\S+)=(\S+)$/m.exec(TUTORIAL)!
    const services = BUILT_IN_SERVICES.map((service) => service.clone())
    const settings = { 'http.listener': '127.0.0.1:0', [name!]: value! }
    this.#broker = await MemoryBroker.start(settings, { environment: this.environment, fileSystem, services })
  }

  /** Starts the program, after it has stopped the running one. */
  async deploy(): Promise<void> {
    await this.#stopShop()
    this.#shopPort ||= (await freePorts(1))[0]!
    const program = (/```js file=shop.mjs\n(.*?)```/s.exec(TUTORIAL)![1] + ADDITIONS)
      .replaceAll(/\b9700\b/g, String(this.#shopPort))
      .replaceAll('http://127.0.0.1:9644', this.#broker!.httpUrl)
    this.#shop = new Child(process.execPath, ['--input-type=module', '--eval', program], {
      directory: packageRoot,
      environment: { MAIL_URL: this.#mailUrl, AHEAD_MS: String(this.environment.wallMs() - Date.now()) },
    })
    await this.#shop.waitFor('stdout', /deployed.*listening|listening.*deployed/s)
  }

  async #stopShop(): Promise<void> {
    if (this.#shop === null) return
    this.#earlierInbox.push(...(await this.#currentInbox()))
    await this.#shop.kill('SIGTERM')
    this.#shop = null
  }

  /** Takes a last backup and loses the broker. After `downtimeMs`, restores the backup with a copy of the secrets key. */
  async restoreAfter(downtimeMs: number): Promise<void> {
    await this.#stopShop()
    await this.cli(`backup create ${this.#directory}/backups`)
    const key = this.#broker!.fileSystem.peek(SECRETS_KEY)
    await this.#broker!.stop()
    this.#broker = null
    await this.skip(downtimeMs)
    await this.cli(`backup restore ${this.#directory}/backups --data ${this.#directory}/data`)
    await this.startBroker(diskWith({ ...loadFiles(this.#directory, '/data'), [SECRETS_KEY]: key }))
  }

  /** Skips ahead in steps, between which the broker's periodic work runs. */
  async skip(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= SKIP_STEP_MS) {
      const stepMs = Math.min(leftMs, SKIP_STEP_MS)
      if (this.#shop !== null)
        await this.post('/clock', { aheadMs: this.environment.wallMs() + stepMs - Date.now() })
      this.environment.advance(stepMs)
      await settled()
    }
    // To the broker, a write that spans a step looks like a disk that has stopped responding.
    if (this.#broker !== null) await expect.poll(() => this.cli('cluster health'), RECOVERY).toBeDefined()
  }

  /** Sends a request to the program, and resolves to the status. */
  async post(path: string, body: unknown): Promise<number> {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await fetch(`http://127.0.0.1:${this.#shopPort}${path}`, init)
    await response.arrayBuffer()
    return response.status
  }

  async #currentInbox(): Promise<object[]> {
    return (await fetch(`http://127.0.0.1:${this.#shopPort}/acme/inbox`)).json() as Promise<object[]>
  }

  async acmeInbox(): Promise<object[]> {
    return [...this.#earlierInbox, ...(await this.#currentInbox())]
  }

  /** Runs a command with `--json`, and resolves to its lines of output. */
  async cli<Line>(line: string): Promise<Line[]> {
    const io = new FakeIo(this.environment)
    if (this.#broker !== null)
      Object.assign(io.variables, {
        MILLRACE_BOOTSTRAP: `127.0.0.1:${this.#broker.port}`,
        MILLRACE_HTTP: this.#broker.httpUrl,
      })
    const exitCode = await runCli([...line.split(' '), '--json'], io)
    expect(exitCode, `millrace ${line}: ${io.notes.join('\n')}${io.outText}`).toBe(0)
    return io.outText.split('\n').flatMap((text) => (text === '' ? [] : [JSON.parse(text)]))
  }
}
