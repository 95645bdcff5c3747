import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import {
  type JobWorkload,
  LEASE_MS,
  type WorkerRequestBody,
  type WorkerResponseBody,
} from '../../../support/checkers/job-workload.ts'
import { Child } from '../../../support/runtime/child-process.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import type { Violation } from '../violations.ts'

const WORKERS = 3
const LATE_REQUEST_PROBABILITY = 0.02
const LOST_RESPONSE_PROBABILITY = 0.02
/** Long enough for a lease to expire and for another worker to take the job. */
const STALL_MS = 2.5 * LEASE_MS

/**
 * Worker processes behind a proxy that records their traffic. The proxy also delays some requests beyond the
 * lease, because the SDK sends no report once it knows that its lease has expired.
 */
export class WorkerProcesses {
  readonly counts = { workerKills: 0, workerPauses: 0, workerRequests: 0, workerLeasesLost: 0 }
  readonly violations: Violation<'worker-exited'>[] = []
  readonly #workload: JobWorkload
  readonly #random: () => number
  readonly #proxy = createServer((request, response) => void this.#forward(request, response))
  /** The leases on which a broker has rejected a worker's report. */
  readonly #lostLeases = new Set<string>()
  #workers: Child[] = []

  constructor(workload: JobWorkload, random: () => number) {
    this.#workload = workload
    this.#random = random
  }

  /** The number of successful requests. */
  get completed(): number {
    return this.counts.workerRequests
  }

  async start(): Promise<void> {
    await once(this.#proxy.listen(0, '127.0.0.1'), 'listening')
    this.#workers = Array.from({ length: WORKERS }, () => this.#spawn())
  }

  /** Kills and replaces a random worker. Every second call also pauses another until its leases expire. */
  async injectFaults(): Promise<void> {
    const index = Math.floor(this.#random() * WORKERS)
    await this.#workers[index]!.kill('SIGKILL')
    this.#workers[index] = this.#spawn()
    this.counts.workerKills++
    if (this.counts.workerKills % 2 === 0) return
    const paused = this.#workers[(index + 1) % WORKERS]!.process
    paused.kill('SIGSTOP')
    this.counts.workerPauses++
    await sleep(STALL_MS)
    paused.kill('SIGCONT')
  }

  async stop(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.kill('SIGKILL')))
    this.#proxy.close()
  }

  #spawn(): Child {
    const url = `http://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`
    const program = builtFile('test/process/crash/jobs/worker-main.js')
    const worker = new Child(process.execPath, [program, url, String(LEASE_MS)])
    void worker.exited.then(({ signal, stderr }) => {
      if (signal !== 'SIGKILL') this.violations.push({ rule: 'worker-exited', detail: stderr })
    })
    return worker
  }

  async #forward(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = (await json(request).catch(() => null)) as WorkerRequestBody | null
    if (body === null) return
    if (Math.random() < LATE_REQUEST_PROBABILITY) await sleep(STALL_MS)
    const reply = await this.#workload.send({ method: 'POST', path: request.url!.slice('/v1/'.length), body })
    if (reply?.status === 200) {
      const { results = [] } = reply.body as WorkerResponseBody
      this.counts.workerRequests++
      for (const [index, { id, token }] of (body.reports ?? []).entries())
        if (results[index]!.status === 'lease-lost') this.#lostLeases.add(`${id} ${token}`)
      this.counts.workerLeasesLost = this.#lostLeases.size
    }
    if (reply === null || Math.random() < LOST_RESPONSE_PROBABILITY) response.destroy()
    else
      response.writeHead(reply.status, { 'content-type': 'application/json' }).end(JSON.stringify(reply.body))
  }
}
