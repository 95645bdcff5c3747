import { isDeepStrictEqual } from 'node:util'
import { getOrCreate } from '../../../../src/base/collections.ts'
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
const NEVER = Number.POSITIVE_INFINITY
const PAUSE_MS = 200
/** Fast retries during an outage would take the CPU from the processes that end it. */
const OUTAGE_PAUSE_MS = 1_000
const SETTLE_MS_MAX = 120_000
const JOB_LOAD = { pauseMs: 3_000, fillerBytes: 50_000 }

/** When a write was first sent, and when it was acknowledged. */
interface Write {
  readonly sentMs: number
  acknowledgedMs: number
}

/** The history of the clients on one primary. */
interface Round {
  readonly number: number
  readonly site: PrimarySite
  readonly stop: AbortController
  readonly loops: Promise<unknown>[]
  readonly records: (Write & { readonly name: string; position: string | null })[]
  readonly increments: Write[]
  readonly jobStates: { readonly jobs: readonly AcknowledgedJob[]; readonly ms: number }[]
  /** The lowest and the highest fencing token that the primary has issued. */
  readonly tokens: { min: number; max: number }
  /** The services that have issued a token. */
  readonly granting: Set<string>
}

/** The clients of locks and jobs between two unplanned failovers. They continue across a planned switch. */
interface Era {
  readonly abandon: AbortController
  readonly locks: ServiceWorkload
  readonly jobs: JobWorkload
  readonly jobsStopped: Promise<void>
}

/**
 * The clients of records, counters, jobs, locks and webhooks across a series of primaries. Each primary must
 * have everything that its predecessor acknowledged up to one point in time and nothing later, and must reuse
 * no ID or token.
 */
export class FailoverClients {
  readonly violations = new Violations<string>()
  readonly counts = { records: 0, lostRecords: 0, increments: 0, jobs: 0, tokens: 0, deliveries: 0 }
  readonly #receiver: Receiver
  readonly #random: () => number
  readonly #rounds: Round[] = []
  readonly #eras: Era[] = []
  #isFinishing = false
  /** The state at the last promotion, which no later one may lose. */
  #survivors = { records: new Map<string, string>(), count: 0 }
  /** The era that issued each job ID. The job history finds an ID that one era issues twice. */
  readonly #jobIds = new Map<string, number>()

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

  get #round(): Round {
    return this.#rounds.at(-1)!
  }

  /** Starts the load on a new primary. `wasLossless` describes the switch to it. */
  async start(site: PrimarySite, wasLossless: boolean): Promise<void> {
    if (!wasLossless) this.#abandonEra()
    const round: Round = {
      number: this.#rounds.length + 1,
      site,
      stop: new AbortController(),
      granting: new Set(),
      loops: [],
      records: [],
      increments: [],
      jobStates: [],
      tokens: { min: Number.POSITIVE_INFINITY, max: 0 },
    }
    this.#rounds.push(round)
    if (!wasLossless) await this.#startEra()
    const { history } = this.#eras.at(-1)!.jobs
    const repeat = async (step: () => unknown) => {
      for (; !round.stop.signal.aborted; await sleep(PAUSE_MS)) await step()
    }
    round.loops.push(
      repeat(() => produce(round)),
      repeat(() => increment(round)),
      repeat(() => round.jobStates.push({ jobs: history.acknowledgedJobs(), ms: Date.now() })),
    )
  }

  async #startEra(): Promise<void> {
    const abandon = new AbortController()
    const send = this.#sender(this.#eras.length, abandon.signal)
    const jobs = httpJobWorkload(send, abandon.signal, JOB_LOAD)
    await jobs.createQueues()
    const jobsStopped = jobs
      .run(() => abandon.signal.aborted || this.#isFinishing)
      .catch((error) => this.violations.report('job-request', String(error)))
    this.#eras.push({
      abandon,
      jobs,
      jobsStopped,
      locks: await startLockWorkload({ send, random: this.#random }),
    })
  }

  #abandonEra(): void {
    this.#eras.at(-1)?.abandon.abort()
    this.#eras.at(-1)?.locks.abandon()
  }

  /** Sends an era's requests to the current primary, and records the tokens and job IDs. */
  #sender(era: number, abandoned: AbortSignal): SendRequest {
    /** The round in which each acquisition or take was first sent. */
    const firstRounds = new Map<string, Round>()
    return async (method, path, options) => {
      const round = this.#round
      if (abandoned.aborted || round.stop.signal.aborted) return null
      const request = JSON.stringify([path, options?.body], ['owner', 'take', 'request_id'])
      const isRetry = getOrCreate(firstRounds, request, () => round) !== round
      const reply = await withPrefix(round.site, era)(method, path, options)
      const text = JSON.stringify(reply?.body) ?? ''
      if (reply === null || text.includes('is fenced')) return await sleep(OUTAGE_PAUSE_MS).then(() => null)
      if (reply.status >= 300 || method === 'GET') return reply
      // The retry of a request from before a planned switch can return the grant of the old primary.
      const isGrant = !isRetry && /^locks\/\w+$|\/(take|reports)$/.test(path)
      for (const [, token] of isGrant ? text.matchAll(/"token":(\d+)/g) : []) {
        round.tokens.min = Math.min(round.tokens.min, Number(token))
        round.tokens.max = Math.max(round.tokens.max, Number(token))
        round.granting.add(path.split('/')[0]!)
        this.counts.tokens++
      }
      for (const [, id] of path.endsWith('/job-batches') ? text.matchAll(/"id":"([^"]+)"/g) : []) {
        if ((this.#jobIds.get(id!) ?? era) !== era) this.violations.report('id-reused', `job ${id}`)
        this.#jobIds.set(id!, era)
      }
      return reply
    }
  }

  /** Resolves when the primary has acknowledged a write of each kind, so that no check passes for lack of data. */
  async waitForProgress(): Promise<void> {
    const { records, increments, granting } = this.#round
    const hasProgress = () =>
      granting.size === 2 &&
      [records, increments].every((writes) => writes.some(({ acknowledgedMs }) => acknowledgedMs < NEVER))
    if (!(await settles(hasProgress))) throw new Error('the primary does not serve all clients')
  }

  /** Stops the load on the old primary, which must be killed or fenced. */
  async stop(): Promise<void> {
    this.#round.stop.abort()
    await Promise.all(this.#round.loops)
  }

  /** Checks that a promoted primary has all that was acknowledged before `backupMs`, at one consistent point. */
  async checkPromoted(site: PrimarySite, backupMs: number): Promise<void> {
    const { number, records, increments, jobStates } = this.#round
    const report = (rule: string, detail: string) =>
      this.violations.report(rule, `round ${number}: ${detail}`)
    const stored = await readRecords(site)
    const names = new Set(stored.values())
    if (names.size < stored.size) report('duplicate', 'a record is stored twice')
    for (const [position, name] of this.#survivors.records)
      if (stored.get(position) !== name) report('lost', `record ${name} of an earlier round`)
    const kept = records.filter(({ name }) => names.has(name))
    const lost = records.filter(({ name, position }) => position !== null && stored.get(position) !== name)
    // The snapshot was taken after each surviving record was sent, and before a lost one was acknowledged.
    const untilMs = Math.max(backupMs, ...kept.map(({ sentMs }) => sentMs))
    const lostFromMs = lost[0]?.acknowledgedMs ?? NEVER
    for (const { name, position, acknowledgedMs } of lost)
      if (acknowledgedMs < untilMs) report('lost', `record ${name} at ${position}`)
    const count = await readCounter(site)
    const added = count - this.#survivors.count
    const addedMin = increments.filter(({ acknowledgedMs }) => acknowledgedMs < untilMs).length
    const addedMax = increments.filter(({ sentMs }) => sentMs <= lostFromMs).length
    if (added < addedMin || added > addedMax)
      report('miscount', `the counter grew by ${added}, expected ${addedMin} to ${addedMax}`)
    this.#survivors = { records: stored, count }
    const { history } = this.#eras.at(-1)!.jobs
    jobStates.push({ jobs: history.acknowledgedJobs(), ms: Date.now() })
    const expected = jobStates.findLast(({ ms }) => ms < untilMs)?.jobs ?? []
    jobStates.length = 0
    const jobViolations = await checkJobs(untilAnswered(withPrefix(site, this.#eras.length - 1)), expected)
    for (const { rule, detail } of [...jobViolations, ...history.violations()]) report(rule, detail)
    this.counts.records += kept.length
    this.counts.lostRecords += lost.length
    this.counts.increments += added
    this.counts.jobs += expected.length
    this.#checkIdentities()
  }

  /** Checks that tokens rise from each primary to the next, and that records and `webhook-id`s map one to one. */
  #checkIdentities(): void {
    const { report } = this.violations
    let tokenMax = 0
    for (const { number, tokens } of this.#rounds) {
      if (tokens.min <= tokenMax)
        report('token-reused', `round ${number} issued token ${tokens.min} after ${tokenMax}`)
      tokenMax = Math.max(tokenMax, tokens.max)
    }
    const pairs = new Map<string, readonly string[]>()
    for (const { name, messageId } of this.#receiver.requests)
      for (const key of [name, messageId]) {
        if (!isDeepStrictEqual(pairs.get(key) ?? [name, messageId], [name, messageId]))
          report(
            'id-mismatch',
            `${name} was delivered as ${messageId}, and before ${pairs.get(key)!.join(' as ')}`,
          )
        pairs.set(key, [name, messageId])
      }
    this.counts.deliveries = this.#receiver.requests.length
  }

  /** Finishes the jobs on the last primary, and checks the histories that span several rounds. */
  async checkHistories(): Promise<void> {
    const { report } = this.violations
    await this.waitForProgress()
    const undelivered = () => {
      const delivered = new Set(this.#receiver.requests.map(({ name }) => name))
      return [...this.#survivors.records.values()].filter((name) => !delivered.has(name))
    }
    await settles(() => undelivered().length === 0)
    for (const name of undelivered()) report('undelivered', `record ${name}`)
    this.#isFinishing = true
    const { jobs, jobsStopped } = this.#eras.at(-1)!
    await Promise.all([
      jobsStopped.then(() => jobs.drain()),
      ...this.#eras.map(({ locks }) => locks.settle()),
    ])
    for (const era of this.#eras)
      for (const { rule, detail } of [...(await era.locks.check()), ...era.jobs.history.violations()])
        report(rule, detail)
    this.#checkIdentities()
  }

  close(): void {
    this.#rounds.at(-1)?.stop.abort()
    this.#abandonEra()
    this.#receiver.close()
  }
}

async function settles(isSettled: () => boolean): Promise<boolean> {
  for (const endMs = Date.now() + SETTLE_MS_MAX; !isSettled() && Date.now() < endMs; ) await sleep(PAUSE_MS)
  return isSettled()
}

/** Sends a new record once. */
async function produce({ number, site, records }: Round): Promise<void> {
  const name = `${number}-${records.length}`
  const body = { value: name, partition: records.length % PARTITIONS }
  const sentMs = Date.now()
  const reply = await httpRequest(site.http, 'POST', `topics/${TOPIC}/records`, { body })
  const [stored] = (reply?.body as { records?: { partition: number; offset?: number }[] })?.records ?? []
  const position = stored?.offset === undefined ? null : `${stored.partition}@${stored.offset}`
  records.push({ name, position, sentMs, acknowledgedMs: position === null ? NEVER : Date.now() })
  if (position === null) await sleep(OUTAGE_PAUSE_MS)
}

/** Sends a new increment, or repeats the last one. At most one is therefore in doubt. */
async function increment({ number, site, increments }: Round): Promise<void> {
  if (increments.at(-1)?.acknowledgedMs !== NEVER)
    increments.push({ sentMs: Date.now(), acknowledgedMs: NEVER })
  const reply = await httpRequest(site.http, 'POST', 'counters/web', {
    body: { name: 'hits', by: 1 },
    headers: { 'idempotency-key': `hit-${number}-${increments.length}` },
  })
  if (reply?.status === 200) increments.at(-1)!.acknowledgedMs = Date.now()
  else await sleep(OUTAGE_PAUSE_MS)
}

/** Gives each era its own queues, locks and idempotency keys. */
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
