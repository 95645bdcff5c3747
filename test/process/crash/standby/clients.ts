import { isDeepStrictEqual } from 'node:util'
import type { PrimarySite } from '../../../support/brokers/primary-site.ts'
import type { AcknowledgedJob } from '../../../support/checkers/job-history.ts'
import { DEAD_LETTER_TOPIC, type JobWorkload } from '../../../support/checkers/job-workload.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { checkJobs } from '../backup-restore/restore-checker.ts'
import { readCommittedRecords } from '../committed-records.ts'
import { httpRequest, type SendRequest, toAnyBroker } from '../http-request.ts'
import { httpJobWorkload } from '../jobs/http-workload.ts'
import { startLockWorkload } from '../locks/workload.ts'
import type { ServiceWorkload } from '../service-workload.ts'
import { Violations } from '../violations.ts'
import { Receiver } from '../webhooks/receiver.ts'

const TOPIC = 'numbers'
const PARTITIONS = 2
const WEBHOOK = 'steady'
const PAUSE_MS = 20
const SETTLE_MS_MAX = 60_000
const JOB_LOAD = { pauseMs: 300, fillerBytes: 50_000 }

/** The history of the clients on one primary. A time is that of the acknowledgement. */
interface Round {
  readonly number: number
  readonly site: PrimarySite
  readonly stop: AbortController
  readonly jobs: JobWorkload
  readonly loops: Promise<unknown>[]
  readonly records: { readonly name: string; readonly position: string; readonly ms: number }[]
  readonly incrementsMs: number[]
  readonly jobStates: { readonly jobs: readonly AcknowledgedJob[]; readonly ms: number }[]
  sentIncrements: number
}

/**
 * The clients of records, counters, jobs, locks and webhooks across a series of primaries. Each primary must
 * have everything that its predecessor acknowledged before the promoted backup, and must reuse no ID or token.
 */
export class FailoverClients {
  readonly violations = new Violations<string>()
  readonly counts = { records: 0, lostRecords: 0, increments: 0, jobs: 0, tokens: 0, deliveries: 0 }
  readonly #receiver: Receiver
  readonly #random: () => number
  #round!: Round
  /** The state at the last promotion, which no later one may lose. */
  #survivors = { records: new Map<string, string>(), count: 0 }
  /** The lowest and the highest fencing token of each round. */
  readonly #tokens: { min: number; max: number }[] = []
  /** The round that issued each job ID. */
  readonly #jobIds = new Map<string, number>()
  /** One lock history spans the rounds between two losses. */
  readonly #locks: { readonly workload: ServiceWorkload; readonly target: { round: Round } }[] = []

  private constructor(receiver: Receiver, random: () => number) {
    this.#receiver = receiver
    this.#random = random
  }

  static async create({ bootstrap, http }: PrimarySite, random: () => number): Promise<FailoverClients> {
    const receiver = await Receiver.start('127.0.0.1', random)
    await createTopic(bootstrap, TOPIC, PARTITIONS)
    await createTopic(bootstrap, DEAD_LETTER_TOPIC, 1)
    const body = { topics: [TOPIC], body: 'as_is', url: receiver.urlOf(WEBHOOK) }
    const reply = await httpRequest(http, 'PUT', `webhooks/${WEBHOOK}`, { body })
    if (reply?.status !== 201) throw new Error(`failed to create the webhook: ${JSON.stringify(reply)}`)
    return new FailoverClients(receiver, random)
  }

  /** Starts the load on a new primary. `wasLossless` describes the switch to it. */
  async start(site: PrimarySite, wasLossless: boolean): Promise<void> {
    const number = this.#tokens.push({ min: Number.POSITIVE_INFINITY, max: 0 })
    const stop = new AbortController()
    const send: SendRequest = (...request) => this.#sender(round, number)(...request)
    const jobs = httpJobWorkload(send, stop.signal, JOB_LOAD)
    const round: Round = {
      number,
      site,
      stop,
      jobs,
      loops: [],
      records: [],
      incrementsMs: [],
      jobStates: [],
      sentIncrements: 0,
    }
    this.#round = round
    await jobs.createQueues()
    jobs.run(() => stop.signal.aborted).catch((error) => this.violations.report('job-request', String(error)))
    const repeat = async (step: (count: number) => Promise<unknown>) => {
      for (let count = 0; !stop.signal.aborted; await sleep(PAUSE_MS)) await step(count++)
    }
    round.loops.push(
      repeat(async (count) => {
        const name = `${number}-${count}`
        const reply = await send('POST', `topics/${TOPIC}/records`, {
          body: { value: name, partition: count % PARTITIONS },
        })
        const [record] = (reply?.body as { records?: { partition: number; offset: number }[] })?.records ?? []
        if (record?.offset !== undefined)
          round.records.push({ name, position: `${record.partition}@${record.offset}`, ms: Date.now() })
      }),
      repeat(async () => {
        round.sentIncrements++
        const reply = await send('POST', 'counters/web', { body: { name: 'hits', by: 1 } })
        if (reply?.status === 200) round.incrementsMs.push(Date.now())
      }),
      repeat(async () => round.jobStates.push({ jobs: jobs.history.acknowledgedJobs(), ms: Date.now() })),
    )
    if (wasLossless) this.#locks.at(-1)!.target.round = round
    else await this.#startLockHistory(round)
  }

  async #startLockHistory(round: Round): Promise<void> {
    this.#locks.at(-1)?.workload.abandon()
    const target = { round }
    const sendLock: SendRequest = (...request) => this.#sender(target.round, round.number)(...request)
    this.#locks.push({ target, workload: await startLockWorkload({ send: sendLock, random: this.#random }) })
  }

  /** Sends to a round's primary, and records the tokens and job IDs. Queues and locks are named after `prefix`. */
  #sender({ number, site, stop }: Round, prefix: number): SendRequest {
    return async (method, path, options) => {
      if (stop.signal.aborted) return null
      const reply = await withPrefix(site, prefix)(method, path, options)
      const text = JSON.stringify(reply?.body) ?? ''
      if (text.includes('is fenced')) return null
      if (reply === null || reply.status >= 300 || method === 'GET') return reply
      const isGrant = /^locks\/\w+$|\/(take|reports)$/.test(path)
      for (const [, token] of isGrant ? text.matchAll(/"token":(\d+)/g) : []) {
        // A retried acquisition can return a grant from before a planned switch.
        if (prefix !== number && Number(token) <= this.#tokens[number - 2]!.max) continue
        const range = this.#tokens[number - 1]!
        range.min = Math.min(range.min, Number(token))
        range.max = Math.max(range.max, Number(token))
        this.counts.tokens++
      }
      for (const [, id] of path.endsWith('/job-batches') ? text.matchAll(/"id":"([^"]+)"/g) : []) {
        if ((this.#jobIds.get(id!) ?? number) !== number) this.violations.report('id-reused', `job ${id}`)
        this.#jobIds.set(id!, number)
      }
      return reply
    }
  }

  /** Stops the load on the old primary, which must be killed or fenced. */
  async stop(): Promise<void> {
    this.#round.stop.abort()
    await Promise.all(this.#round.loops)
  }

  /** Checks that a promoted primary has all that was acknowledged before `untilMs`. */
  async checkPromoted(site: PrimarySite, untilMs: number): Promise<void> {
    const { number, records, incrementsMs, sentIncrements, jobStates, jobs } = this.#round
    const report = (rule: string, detail: string) =>
      this.violations.report(rule, `round ${number}: ${detail}`)
    const stored = await readRecords(site)
    for (const [position, name] of this.#survivors.records)
      if (stored.get(position) !== name) report('lost', `record ${name} of an earlier round`)
    for (const { name, position, ms } of records)
      if (stored.get(position) === name) this.counts.records++
      else if (ms < untilMs) report('lost', `record ${name} at ${position}`)
      else this.counts.lostRecords++
    if (new Set(stored.values()).size < stored.size) report('duplicate', 'a record is stored twice')
    const count = await readCounter(site)
    const added = count - this.#survivors.count
    const addedMin = incrementsMs.filter((ms) => ms < untilMs).length
    if (added < addedMin || added > sentIncrements)
      report('miscount', `the counter grew by ${added}, expected ${addedMin} to ${sentIncrements}`)
    this.counts.increments += added
    this.#survivors = { records: stored, count }
    jobStates.push({ jobs: jobs.history.acknowledgedJobs(), ms: Date.now() })
    const expected = jobStates.findLast(({ ms }) => ms < untilMs)?.jobs ?? []
    this.counts.jobs += expected.length
    const jobViolations = await checkJobs(untilAnswered(withPrefix(site, number)), expected)
    for (const { rule, detail } of [...jobViolations, ...jobs.history.violations()]) report(rule, detail)
  }

  /** Checks the histories that span all rounds. The last primary must be running. */
  async checkHistories(): Promise<void> {
    const { report } = this.violations
    const { requests } = this.#receiver
    const undelivered = () => {
      const delivered = new Set(requests.map(({ name }) => name))
      return [...this.#survivors.records.values()].filter((name) => !delivered.has(name))
    }
    for (const endMs = Date.now() + SETTLE_MS_MAX; undelivered().length > 0 && Date.now() < endMs; )
      await sleep(100)
    for (const name of undelivered()) report('undelivered', `record ${name}`)
    const pairs = new Map<string, readonly string[]>()
    for (const { name, messageId } of requests)
      for (const key of [name, messageId]) {
        if (!isDeepStrictEqual(pairs.get(key) ?? [name, messageId], [name, messageId]))
          report(
            'id-mismatch',
            `${name} was delivered as ${messageId}, and before ${pairs.get(key)!.join(' as ')}`,
          )
        pairs.set(key, [name, messageId])
      }
    this.counts.deliveries = requests.length
    let tokenMax = 0
    for (const [index, { min, max }] of this.#tokens.entries()) {
      if (min <= tokenMax) report('token-reused', `round ${index + 1} issued token ${min} after ${tokenMax}`)
      tokenMax = Math.max(tokenMax, max)
    }
    for (const { workload } of this.#locks) {
      await workload.settle()
      for (const { rule, detail } of await workload.check()) report(rule, detail)
    }
  }

  close(): void {
    this.#round?.stop.abort()
    for (const { workload } of this.#locks) workload.abandon()
    this.#receiver.close()
  }
}

function withPrefix({ http }: PrimarySite, prefix: number): SendRequest {
  return (method, path, options) => {
    const key = options?.headers?.['idempotency-key']?.replace(':', `:r${prefix}`)
    const headers = key === undefined ? {} : { 'idempotency-key': key }
    return httpRequest(http, method, path.replace(/^(queues|locks)\//, `$1/r${prefix}`), {
      ...options,
      headers,
    })
  }
}

/** Repeats a request while the service is loading. */
function untilAnswered(send: SendRequest): SendRequest {
  return async (...request) => {
    for (const endMs = Date.now() + SETTLE_MS_MAX; Date.now() < endMs; await sleep(PAUSE_MS)) {
      const reply = await send(...request)
      if (reply !== null && reply.status !== 503) return reply
    }
    throw new Error(`the promoted broker does not serve ${request[1]}`)
  }
}

async function readCounter({ http }: PrimarySite): Promise<number> {
  const reply = await untilAnswered(toAnyBroker([http]))('GET', 'counters/web/hits?mode=exact')
  return Number((reply!.body as { value?: string }).value ?? 0)
}

/** Returns the name of each record by its position. */
async function readRecords({ bootstrap }: PrimarySite): Promise<Map<string, string>> {
  const cluster = await openCluster(bootstrap)
  const records = await readCommittedRecords(
    cluster,
    TOPIC,
    ({ partition, offset, value }) => [`${partition}@${offset}`, String(value)] as const,
  ).finally(() => cluster.close())
  return new Map([...records.values()].flat())
}
