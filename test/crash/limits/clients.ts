import { sleep } from '../../support/turns.ts'
import { askHttp, someOf } from '../http-question.ts'
import { steadyMs } from '../tried-system.ts'
import type { Asked, AskingClient } from './history.ts'

const USERS = 4
/** Users that send a request again, under the same Idempotency-Key, until it is answered. */
const PERSISTENT = 3
const SETTERS = 3
const PAUSE_MS_MAX = 10
const REFUSED_PAUSE_MS = 50
const LOOKS_MAX = 1_000
const LOOK_CHANCE = 0.1
const DELETE_CHANCE = 0.2
const COST_MAX = 9
const ANSWER_LOST = 'urn:millrace:problem:idempotency-key-response-lost'
const BURST = 1_000_000_000
/** A limit that gives back next to nothing while this runs. */
const USED = { algorithm: 'token_bucket', limit: 1, window: '366d', burst: BURST }

type Answer = { readonly status: number; readonly body: Readonly<Record<string, unknown>> } | null

/** Clients of the limiter over HTTP, each with a key or a limit of its own, until they are stopped. */
export class LimitClients {
  readonly clients: AskingClient[] = []
  answered = 0
  readonly #http: readonly string[]
  readonly #random: () => number
  readonly #running: Promise<void>[] = []
  #isStopped = false
  #isAbandoned = false

  /** `http`: the addresses of brokers, any of which is asked. */
  constructor(http: readonly string[], random: () => number) {
    this.#http = http
    this.#random = random
  }

  async start(): Promise<void> {
    let answer = await this.#ask('PUT', 'limits/used', USED)
    for (; answer === null; answer = await this.#ask('PUT', 'limits/used', USED))
      await sleep(REFUSED_PAUSE_MS)
    if (answer.status >= 300) throw new Error(`no limit: ${JSON.stringify(answer)}`)
    for (let user = 0; user < USERS; user++) this.#run(`user${user}`, (name) => this.#user(name))
    for (let user = 0; user < PERSISTENT; user++)
      this.#run(`persistent${user}`, (name) => this.#persistent(name))
    for (let setter = 0; setter < SETTERS; setter++) this.#run(`limit${setter}`, (name) => this.#setter(name))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#running)
  }

  abandon(): void {
    this.#isStopped = true
    this.#isAbandoned = true
  }

  /** Has each client look once more. */
  async lookAgain(): Promise<void> {
    for (const { name, asked } of this.clients) {
      const isUser = !name.startsWith('limit')
      const look = () => (isUser ? this.#look(name) : this.#get(name))
      let last = await look()
      for (let left = LOOKS_MAX; last.answeredMs === null; left--) {
        if (left === 0) throw new Error(`the limiter does not tell of ${name}`)
        await sleep(REFUSED_PAUSE_MS)
        last = await look()
      }
      ;(asked as Asked[]).push(last)
    }
  }

  #run(name: string, next: (name: string) => Promise<Asked>): void {
    const asked: Asked[] = []
    this.clients.push({ name, asked })
    const running = async (): Promise<void> => {
      while (!this.#isStopped) {
        const one = await next(name)
        asked.push(one)
        if (one.answeredMs !== null) this.answered++
        await sleep(one.answeredMs === null ? REFUSED_PAUSE_MS : this.#random() * PAUSE_MS_MAX)
      }
    }
    this.#running.push(running())
  }

  async #user(key: string): Promise<Asked> {
    if (this.#random() < LOOK_CHANCE) return await this.#look(key)
    const cost = 1 + Math.floor(this.#random() * COST_MAX)
    const sentMs = steadyMs()
    const answer = await this.#ask('POST', 'limit-checks', { name: 'used', key, cost })
    return { kind: 'use', cost, sentMs, answeredMs: answeredMs(answer) }
  }

  async #persistent(key: string): Promise<Asked> {
    if (this.#random() < LOOK_CHANCE) return await this.#look(key)
    const cost = 1 + Math.floor(this.#random() * COST_MAX)
    const sentMs = steadyMs()
    const headers = { 'idempotency-key': `${key}-${sentMs}` }
    while (!this.#isAbandoned) {
      const answer = await this.#ask('POST', 'limit-checks', { name: 'used', key, cost }, headers)
      // The broker may have counted it, and failed before it had an answer.
      if (answer?.body['type'] === ANSWER_LOST) return { kind: 'use', cost, sentMs, answeredMs: null }
      if (answer?.status === 200) return { kind: 'use', cost, sentMs, answeredMs: answeredMs(answer) }
      await sleep(REFUSED_PAUSE_MS)
    }
    return { kind: 'use', cost, sentMs, answeredMs: null }
  }

  async #look(key: string): Promise<Asked> {
    const sentMs = steadyMs()
    const answer = await this.#ask('POST', 'limit-checks', { name: 'used', key, cost: 0 })
    const remaining = answer?.body['remaining']
    const used = typeof remaining === 'number' ? BURST - remaining : null
    return { kind: 'look', used, sentMs, answeredMs: used === null ? null : answeredMs(answer) }
  }

  async #setter(name: string): Promise<Asked> {
    if (this.#random() < LOOK_CHANCE) return await this.#get(name)
    const sentMs = steadyMs()
    const limit = this.#random() < DELETE_CHANCE ? null : 1 + Math.floor(this.#random() * BURST)
    const answer =
      limit === null
        ? await this.#ask('DELETE', `limits/${name}`)
        : await this.#ask('PUT', `limits/${name}`, { limit, window: '1m' })
    return { kind: 'set', limit, sentMs, answeredMs: answeredMs(answer) }
  }

  async #get(name: string): Promise<Asked> {
    const sentMs = steadyMs()
    const answer = await this.#ask('GET', `limits/${name}`)
    const limit = answer?.status === 200 ? (answer.body['limit'] as number) : null
    return { kind: 'get', limit, sentMs, answeredMs: answeredMs(answer) }
  }

  /** null: refused for now, or nothing was heard. */
  async #ask(
    method: string,
    path: string,
    body?: object,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Answer> {
    const asked = body === undefined ? {} : { body, headers }
    const answer = (await askHttp(someOf(this.#http, this.#random), method, path, asked)) as Answer
    return answer === null || answer.status >= 500 || 'error' in answer.body ? null : answer
  }
}

function answeredMs(answer: Answer): number | null {
  return answer === null ? null : steadyMs()
}
