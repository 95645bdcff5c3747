import { Worker } from 'node:worker_threads'
import { ADDRESSES_PER_FAMILY_MAX } from './dns-cache.ts'

/** The DNS error codes for a name that has no address. EBADNAME means that the name is malformed. */
export const NOT_FOUND_CODES = ['ENOTFOUND', 'ENODATA', 'EBADNAME']

/**
 * `timeout` applies to the first attempt per DNS server, and retries get a longer one. A failure discards the
 * resolver, because the configured DNS servers may have changed, and only a new resolver reads them.
 */
const THREAD_CODE = `
const { Resolver } = require('node:dns/promises')
const { parentPort, workerData: servers } = require('node:worker_threads')
let resolver
parentPort.on('message', async ({ id, name, family }) => {
  if (resolver === undefined) {
    resolver = new Resolver({ timeout: 1000, tries: 2 })
    if (servers) resolver.setServers(servers)
  }
  try {
    const addresses = await resolver.resolve(name, family === 4 ? 'A' : 'AAAA')
    parentPort.postMessage({ id, result: addresses.slice(0, ${ADDRESSES_PER_FAMILY_MAX}) })
  } catch ({ code }) {
    if (!${JSON.stringify(NOT_FOUND_CODES)}.includes(code)) resolver = undefined
    parentPort.postMessage({ id, result: String(code) })
  }
})`

/** The addresses of a name, or a DNS error code. */
type QueryResult = readonly string[] | string

/**
 * Queries DNS through c-ares in a worker thread, which starts on first use. Parsing one response of 64 KiB takes
 * up to 50 ms. c-ares does not use the thread pool, so a hanging DNS server cannot stall file I/O.
 */
export class DnsThread {
  readonly #servers: readonly string[] | undefined
  readonly #pending = new Map<number, (result: QueryResult) => void>()
  #worker: Worker | null = null
  #nextId = 0

  /** @param servers The addresses of the DNS servers. Default: those of the operating system. */
  constructor(servers?: readonly string[]) {
    this.#servers = servers
  }

  /** Returns the first A or AAAA records of a name. Rejects with an error that has a Node.js DNS error code. */
  async query(name: string, family: 4 | 6): Promise<readonly string[]> {
    this.#worker ??= this.#start()
    const id = this.#nextId++
    this.#worker.ref()
    this.#worker.postMessage({ id, name, family })
    const result = await new Promise<QueryResult>((resolve) => this.#pending.set(id, resolve))
    this.#pending.delete(id)
    if (this.#pending.size === 0) this.#worker?.unref()
    if (typeof result !== 'string') return result
    throw Object.assign(new Error(`the DNS query for ${name} failed with ${result}`), { code: result })
  }

  #start(): Worker {
    return new Worker(THREAD_CODE, { eval: true, execArgv: [], workerData: this.#servers })
      .on('message', ({ id, result }: { id: number; result: QueryResult }) => this.#pending.get(id)?.(result))
      .on('error', () => {})
      .on('exit', () => {
        this.#worker = null
        for (const resolve of this.#pending.values()) resolve('ECANCELLED')
      })
  }
}
