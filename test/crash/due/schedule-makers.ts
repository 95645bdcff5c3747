import { sleep } from '../../support/turns.ts'
import { askHttp, type HttpReply, someOf } from '../http-question.ts'
import type { ScheduleLife } from './schedule-life.ts'

const MAKERS = 36
const PATTERNS = [
  { pattern: '@every 1s', periodMs: 1_000 },
  { pattern: '*/2 * * * * *', periodMs: 2_000 },
  { pattern: '@every 3s', periodMs: 3_000 },
  { pattern: '*/5 * * * * *', periodMs: 5_000 },
]
const LIFE_MS_MAX = 30_000
const LOOK_MS = 250
const REFUSED_PAUSE_MS = 50
const UNHEARD: HttpReply = { status: 503, body: null }

/** Clients that make schedules over HTTP, let them run for a while and delete them, each one after the other. */
export class ScheduleMakers {
  answered = 0
  /** Schedules that are deleted. */
  readonly lives: ScheduleLife[] = []
  readonly #http: readonly string[]
  readonly #topic: string
  readonly #random: () => number
  readonly #running: Promise<void>[] = []
  #isStopped = false
  #isAbandoned = false

  /** `http`: the addresses of brokers, any of which is asked. */
  constructor(http: readonly string[], topic: string, random: () => number) {
    this.#http = http
    this.#topic = topic
    this.#random = random
  }

  start(): void {
    for (let maker = 0; maker < MAKERS; maker++) this.#running.push(this.#make(maker))
  }

  /** Resolves when all schedules are deleted. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#running)
  }

  abandon(): void {
    this.#isStopped = true
    this.#isAbandoned = true
  }

  async #make(maker: number): Promise<void> {
    const { pattern, periodMs } = PATTERNS[maker % PATTERNS.length]!
    for (let number = 0; !this.#isStopped; number++) {
      const id = `s${maker}-${number}`
      const putMs = Date.now()
      const target = { topic: this.#topic, key: id }
      await this.#ask('PUT', id, { pattern, target, misfire: { policy: 'fire_all', max: 10_000 } })
      const madeMs = Date.now()
      const endMs = madeMs + this.#random() * LIFE_MS_MAX
      while (!this.#isStopped && Date.now() < endMs) await sleep(LOOK_MS)
      const last = await this.#ask('GET', id)
      await this.#ask('DELETE', id)
      if (this.#isAbandoned) return
      const { state } = last.body as { readonly state: { readonly next: string } }
      this.lives.push({ id, periodMs, putMs, madeMs, nextMs: Date.parse(state.next), deletedMs: Date.now() })
    }
  }

  /** Asks until somebody answers. That a schedule is gone is an answer to its deletion, which may be asked for twice. */
  async #ask(method: string, id: string, body?: object): Promise<HttpReply> {
    // Without a key, an attempt that a frozen broker received could create the schedule again after its deletion.
    const asked = body === undefined ? {} : { body, headers: { 'idempotency-key': id } }
    for (;;) {
      const address = someOf(this.#http, this.#random)
      const answer = (await askHttp(address, method, `schedules/${id}`, asked)) ?? UNHEARD
      const isDone = answer.status < 300 || (method === 'DELETE' && answer.status === 404)
      if (isDone) this.answered++
      if (isDone || this.#isAbandoned) return answer
      const isInProgress = JSON.stringify(answer.body).includes('idempotency-key-in-progress')
      if (answer.status < 500 && !isInProgress) throw new Error(`${method} ${id}: ${JSON.stringify(answer)}`)
      await sleep(REFUSED_PAUSE_MS)
    }
  }
}
