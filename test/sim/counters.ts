import { ANONYMOUS } from '../../src/base/access.ts'
import { ProblemError } from '../../src/base/http-problem.ts'
import type { HttpRequest } from '../../src/base/http-route.ts'
import { markOf } from '../../src/base/sketch/element-mark.ts'
import { UniqueSketch } from '../../src/base/sketch/unique-sketch.ts'
import type { Change, Changed } from '../../src/extensions/counters/changes.ts'
import { machineKeyOf } from '../../src/extensions/counters/counter-name.ts'
import { Counters } from '../../src/extensions/counters/counters.ts'
import { isRefused, type Refused } from '../../src/machine/answers.ts'
import { errorName } from '../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { CounterHistory } from '../support/counter-history.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import { initialised, isRetriable, sent } from './producers.ts'
import { Violation } from './violation.ts'
import { PARTITIONS, type World } from './world.ts'

/** A namespace that clients add to. */
const ASKED = 'asked'
/** A topic that counts, whose name is a namespace too. */
const VOTES = 'votes'
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']
/** A counter that somebody empties now and then. */
const TILL = 'till'
/** A counter of different elements: each request that adds has one of its own. */
const SEEN = 'seen'
const WINDOW_S = 86_400
const ADDERS = 3
const BY_MAX = 100
const SUBTRACT_CHANCE = 0.2
const DELETE_CHANCE = 0.3
const LIST_CHANCE = 0.2
const PAGE_MAX = 100

interface Addition {
  readonly name: string
  readonly by: number
}

/**
 * Clients that add to counters at any of the brokers, and producers to a topic that counts. Whatever they read lies between what was
 * acknowledged and what was tried, and in the end each counter is the sum of all that was added to it.
 */
export class CounterClients {
  readonly #world: World
  readonly #histories = new Map<string, CounterHistory>()
  readonly #lives: Promise<void>[] = []
  /** The sum of what was put into the till, less what was taken out. */
  #inTill = 0
  /** The elements that were acknowledged. */
  readonly #seen = new UniqueSketch()

  constructor(world: World) {
    this.#world = world
    for (const namespace of [ASKED, VOTES])
      for (const name of NAMES) this.#histories.set(`${namespace}/${name}`, new CounterHistory())
  }

  begin(isOver: () => boolean): void {
    const live = (name: string, step: (client: ClusterClient) => Promise<void>): void => {
      const client = this.#world.newClient(name)
      const life = async (): Promise<void> => {
        while (!isOver()) {
          await client.process.sleep(this.#world.habits.pauseMs * client.process.random())
          await step(client)
        }
      }
      this.#lives.push(life())
    }
    const windows = this.#keepWindows(this.#world.newClient('keeper'))
    this.#world.begin(windows)
    for (let adder = 0; adder < ADDERS; adder++) live(`c${adder}`, this.#adder(`c${adder}`, windows))
    live('taker', this.#taker())
    live('looker', (client) => this.#look(client))
    const topic = this.#world.makeTopic(this.#world.newClient(VOTES), VOTES, { 'counter.enable': 'true' })
    for (let partition = 0; partition < PARTITIONS; partition++)
      live(`v${partition}`, this.#voter(topic, partition))
    for (const life of this.#lives) this.#world.begin(life)
  }

  /** Waits until everybody was answered, and reads all once more. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#lives)
    const client = this.#world.newClient('auditor')
    for (const namespace of [ASKED, VOTES])
      for (const name of NAMES) while (!(await this.#read(namespace, name))) await client.pause()
    let till = await this.#ask((counters) => counters.value(ASKED, TILL))
    while (till === null) till = await this.#ask((counters) => counters.value(ASKED, TILL))
    if (Number(till.value) !== this.#inTill)
      throw new Violation(`counters: ${till.value} are in the till, and ${this.#inTill} were left there`)
    await this.#checkSeen(client)
  }

  /** Has windows kept of the counter of different elements. */
  async #keepWindows(client: ClusterClient): Promise<void> {
    const key = machineKeyOf(ASKED, SEEN)
    const command = { kind: 'configure', namespace: ASKED, given: { windows: true } } as const
    const configure = () => this.#askHost((host) => host.counters.port.submit(key, command, null))
    while ((await configure()) === null) await client.pause()
  }

  /** Looks whether all elements that were acknowledged are in a window that is longer than this world has lived, and no others. */
  async #checkSeen(client: ClusterClient): Promise<void> {
    const ask = () => this.#ask((counters) => counters.value(ASKED, SEEN, WINDOW_S, { sketch: 'uniques' }))
    let found = await ask()
    for (; found === null; found = await ask()) await client.pause()
    const { packed, recent } = found
    const isAll = (one: Buffer = Buffer.alloc(0)) => one.equals(this.#seen.packed())
    if (!isAll(packed) || !isAll(recent?.packed))
      throw new Violation('counters: elements were lost, or are there that nobody has added')
  }

  /** Adds to some counters at a time, under one Idempotency-Key until it is answered. */
  #adder(adder: string, windows: Promise<void>): (client: ClusterClient) => Promise<void> {
    let number = 0
    return async (client) => {
      await windows
      const additions = someAdditions(client)
      const put = Math.floor(client.process.random() * BY_MAX)
      const answered = this.#tried(ASKED, additions)
      const changes = [...additions, { name: TILL, by: put }].map((one): Change => ({ kind: 'add', ...one }))
      const mark = markOf(Buffer.from(`${adder} ${number}`))
      changes.push({ kind: 'note', name: SEEN, sketch: 'uniques', key: mark, by: 1 })
      await this.#changed(client, changes, `${adder} ${number++}`)
      this.#seen.add(mark)
      answered()
      this.#inTill += put
    }
  }

  /** Empties the till. */
  #taker(): (client: ClusterClient) => Promise<void> {
    let number = 0
    return async (client) => {
      const kind = client.process.random() < DELETE_CHANCE ? 'delete' : 'reset'
      const [taken] = await this.#changed(client, [{ kind, name: TILL }], `taker ${number++}`)
      if ('value' in taken!) this.#inTill -= Number(taken.value)
    }
  }

  async #changed(
    client: ClusterClient,
    changes: readonly Change[],
    key: string,
  ): Promise<readonly Changed[]> {
    const request = { principal: ANONYMOUS, idempotency: { key, requestHash: key } } as HttpRequest
    for (;;) {
      const changed = await this.#ask((counters) => counters.change(ASKED, changes, request))
      if (changed !== null) return changed
      await client.pause()
    }
  }

  /** Writes to one partition of the topic, each batch until it is acknowledged. */
  #voter(topic: Promise<void>, partition: number): (client: ClusterClient) => Promise<void> {
    let producer: Promise<number> | null = null
    let sequence = 0
    return async (client) => {
      await topic
      producer ??= initialised(client)
      const additions = someAdditions(client)
      if (additions.length === 0) return
      const timestamp = client.process.wallMs()
      const records = encodeBatch({
        records: additions.map(({ name, by }) => ({
          timestamp,
          key: Buffer.from(name),
          value: Buffer.from(`${by}`),
        })),
        ...{ producerId: await producer, producerEpoch: 0, baseSequence: sequence },
      })
      sequence += additions.length
      const answered = this.#tried(VOTES, additions)
      for (;;) {
        const answer = await sent(client, VOTES, partition, records, -1)
        if (answer?.errorCode === 0) break
        if (answer !== null && !isRetriable(answer.errorCode))
          throw new Violation(`counters: a vote is refused with ${errorName(answer.errorCode)}`)
        client.forget(VOTES)
        await client.pause()
      }
      answered()
    }
  }

  /** Notes that somebody tries to add. Returns what is to be called when it is answered. */
  #tried(namespace: string, additions: readonly Addition[]): () => void {
    const answered = additions.map(({ name, by }) => this.#histories.get(`${namespace}/${name}`)!.tried(by))
    return () => {
      for (const one of answered) one()
    }
  }

  async #look({ process }: ClusterClient): Promise<void> {
    if (process.random() < LIST_CHANCE) return await this.#list()
    const namespace = process.random() < 0.5 ? ASKED : VOTES
    await this.#read(namespace, NAMES[Math.floor(process.random() * NAMES.length)]!)
  }

  /** Reads a counter, once all is counted that its topic has. False: nothing was heard. */
  async #read(namespace: string, name: string): Promise<boolean> {
    const check = this.#histories.get(`${namespace}/${name}`)!.asked()
    const found = await this.#ask(async (counters) => {
      const isCaughtUp = await counters.catchUp(namespace, name)
      return isCaughtUp === true ? await counters.value(namespace, name) : { refused: 'unavailable' }
    })
    if (found !== null) this.#world.counted('a counter is read')
    judged(`${namespace}/${name}`, check(found === null ? null : Number(found.value)))
    return found !== null
  }

  async #list(): Promise<void> {
    const checks = NAMES.map((name) => [name, this.#histories.get(`${ASKED}/${name}`)!.asked()] as const)
    const page = await this.#ask((counters) => counters.page(ASKED, '', '', PAGE_MAX))
    const values = page === null ? null : new Map(page)
    for (const [name, check] of checks)
      judged(`${ASKED}/${name} in a list`, check(values === null ? null : Number(values.get(name) ?? 0)))
  }

  #ask<Answer extends object>(
    ask: (counters: Counters) => Promise<Answer | Refused>,
  ): Promise<Answer | null> {
    return this.#askHost((host) => ask(new Counters(host.counters.port)))
  }

  #askHost<Answer extends object>(
    ask: (host: BrokerHost) => Promise<Answer | Refused>,
  ): Promise<Answer | null> {
    return this.#world.askSome(async (host) => {
      try {
        const answer = await ask(host)
        return isRefused(answer) ? null : answer
      } catch (error) {
        // The same request is still under way.
        if (error instanceof ProblemError) return null
        throw error
      }
    })
  }
}

function judged(counter: string, fault: string | null): void {
  if (fault !== null) throw new Violation(`counters: ${counter}: ${fault}`)
}

function someAdditions({ process }: ClusterClient): Addition[] {
  return NAMES.filter(() => process.random() < 0.5).map((name) => {
    const by = Math.floor(process.random() * BY_MAX)
    return { name, by: process.random() < SUBTRACT_CHANCE ? -by : by }
  })
}
