import { elementHash } from '../../../src/base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../src/base/sketch/hyperloglog.ts'
import { ProblemError } from '../../../src/endpoint/http-problem.ts'
import type { HttpRequest } from '../../../src/endpoint/http-route.ts'
import { counterMachineKey } from '../../../src/extensions/counters/counter-name.ts'
import { CounterRouter } from '../../../src/extensions/counters/http/counter-router.ts'
import type {
  CounterChange,
  CounterChangeResult,
} from '../../../src/extensions/counters/state/counter-change-batch.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { isRejected, type Rejected } from '../../../src/state-machine/pending-requests.ts'
import { CounterHistory } from '../../support/checkers/counter-history.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import { type ClusterSimulation, PARTITIONS } from './cluster-simulation.ts'
import { initProducerId, isRetriable, sendToLeader } from './producers.ts'
import { Violation } from './violation.ts'

/** The namespace that clients update through the API. */
const API_NAMESPACE = 'asked'
/** A topic with counting enabled. Its name is also its namespace. */
const VOTES = 'votes'
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']
/** A counter that one client periodically resets or deletes. */
const DRAINED_COUNTER = 'till'
/** A distinct-count counter. Each add request contributes one unique element. */
const UNIQUES_COUNTER = 'seen'
const WINDOW_S = 86_400
const ADDERS = 3
const DELTA_MAX = 100
const SUBTRACT_PROBABILITY = 0.2
const DELETE_PROBABILITY = 0.3
const LIST_PROBABILITY = 0.2
const PAGE_MAX = 100

interface Addition {
  readonly name: string
  readonly by: number
}

/**
 * The counter workload: API clients on random brokers, and producers to a counted topic. Every read must lie
 * between the acknowledged and the attempted updates, and each final value must equal the sum of all updates.
 */
export class CounterClients {
  readonly #simulation: ClusterSimulation
  readonly #histories = new Map<string, CounterHistory>()
  readonly #tasks: Promise<void>[] = []
  /** The total added to the drained counter, minus the values returned by resets and deletes. */
  #expectedBalance = 0
  /** The elements that were acknowledged. */
  readonly #seen = new HyperLogLog()

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
    for (const namespace of [API_NAMESPACE, VOTES])
      for (const name of NAMES) this.#histories.set(`${namespace}/${name}`, new CounterHistory())
  }

  start(isFinished: () => boolean): void {
    const startClient = (name: string, step: (client: ClusterClient) => Promise<void>): void => {
      const client = this.#simulation.newClient(name)
      const task = async (): Promise<void> => {
        while (!isFinished()) {
          await client.process.sleep(this.#simulation.profile.pauseMs * client.process.random())
          await step(client)
        }
      }
      this.#tasks.push(task())
    }
    const windows = this.#enableWindows(this.#simulation.newClient('keeper'))
    this.#simulation.spawn(windows)
    for (let adder = 0; adder < ADDERS; adder++) startClient(`c${adder}`, this.#adder(`c${adder}`, windows))
    startClient('taker', this.#drainer())
    startClient('looker', (client) => this.#readRandom(client))
    const topic = this.#simulation.ensureTopic(this.#simulation.newClient(VOTES), VOTES, {
      'counter.enable': 'true',
    })
    for (let partition = 0; partition < PARTITIONS; partition++)
      startClient(`v${partition}`, this.#producer(topic, partition))
    for (const task of this.#tasks) this.#simulation.spawn(task)
  }

  /** Waits for all clients, then checks the final values. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#tasks)
    const client = this.#simulation.newClient('auditor')
    for (const namespace of [API_NAMESPACE, VOTES])
      for (const name of NAMES) while (!(await this.#read(namespace, name))) await client.backOff()
    let balance = await this.#call((counters) => counters.value(API_NAMESPACE, DRAINED_COUNTER))
    while (balance === null)
      balance = await this.#call((counters) => counters.value(API_NAMESPACE, DRAINED_COUNTER))
    if (Number(balance.value) !== this.#expectedBalance)
      throw new Violation(
        `counters: the drained counter is ${balance.value}, expected ${this.#expectedBalance}`,
      )
    await this.#checkUniques(client)
  }

  /** Enables time windows for the distinct-count counter. */
  async #enableWindows(client: ClusterClient): Promise<void> {
    const key = counterMachineKey(API_NAMESPACE, UNIQUES_COUNTER)
    const command = { kind: 'configure', namespace: API_NAMESPACE, config: { windows: true } } as const
    const configure = () => this.#callHost((host) => host.counters.port.submit(key, command, null))
    while ((await configure()) === null) await client.backOff()
  }

  /**
   * Checks that the total and a window longer than the run both contain exactly the acknowledged elements.
   */
  async #checkUniques(client: ClusterClient): Promise<void> {
    const request = () =>
      this.#call((counters) =>
        counters.value(API_NAMESPACE, UNIQUES_COUNTER, WINDOW_S, { sketch: 'uniques' }),
      )
    let found = await request()
    for (; found === null; found = await request()) await client.backOff()
    const { encoded, distinctWindow } = found
    const isAll = (one: Buffer = Buffer.alloc(0)) => one.equals(this.#seen.encode())
    if (!isAll(encoded) || !isAll(distinctWindow?.encoded))
      throw new Violation('counters: the distinct count has missing or unexpected elements')
  }

  /** Returns a step that updates several counters, retrying with one Idempotency-Key until it succeeds. */
  #adder(adder: string, windows: Promise<void>): (client: ClusterClient) => Promise<void> {
    let number = 0
    return async (client) => {
      await windows
      const additions = randomAdditions(client)
      const put = Math.floor(client.process.random() * DELTA_MAX)
      const acknowledge = this.#recordAttempt(API_NAMESPACE, additions)
      const changes = [...additions, { name: DRAINED_COUNTER, by: put }].map(
        (one): CounterChange => ({ kind: 'add', ...one }),
      )
      const element = elementHash(Buffer.from(`${adder} ${number}`))
      changes.push({ kind: 'sketch-update', name: UNIQUES_COUNTER, sketch: 'uniques', key: element, by: 1 })
      await this.#applyChanges(client, changes, `${adder} ${number++}`)
      this.#seen.add(element)
      acknowledge()
      this.#expectedBalance += put
    }
  }

  /** Returns a step that resets or deletes the drained counter. */
  #drainer(): (client: ClusterClient) => Promise<void> {
    let number = 0
    return async (client) => {
      const kind = client.process.random() < DELETE_PROBABILITY ? 'delete' : 'reset'
      const [drained] = await this.#applyChanges(
        client,
        [{ kind, name: DRAINED_COUNTER }],
        `taker ${number++}`,
      )
      if ('value' in drained!) this.#expectedBalance -= Number(drained.value)
    }
  }

  async #applyChanges(
    client: ClusterClient,
    changes: readonly CounterChange[],
    key: string,
  ): Promise<readonly CounterChangeResult[]> {
    const request = { principal: ANONYMOUS, idempotency: { key, requestHash: key } } as HttpRequest
    for (;;) {
      const changed = await this.#call((counters) => counters.change(API_NAMESPACE, changes, request))
      if (changed !== null) return changed
      await client.backOff()
    }
  }

  /** Returns a step that produces a batch to the counted topic, retrying until it is acknowledged. */
  #producer(topic: Promise<void>, partition: number): (client: ClusterClient) => Promise<void> {
    let producer: Promise<number> | null = null
    let sequence = 0
    return async (client) => {
      await topic
      producer ??= initProducerId(client)
      const additions = randomAdditions(client)
      if (additions.length === 0) return
      const timestamp = client.process.wallMs()
      const records = encodeBatch({
        records: additions.map(({ name, by }) => ({
          timestamp,
          key: Buffer.from(name),
          value: Buffer.from(`${by}`),
        })),
        producerId: await producer,
        producerEpoch: 0,
        baseSequence: sequence,
      })
      sequence += additions.length
      const acknowledge = this.#recordAttempt(VOTES, additions)
      for (;;) {
        const response = await sendToLeader(client, VOTES, partition, records, -1)
        if (response?.errorCode === 0) break
        if (response !== null && !isRetriable(response.errorCode))
          throw new Violation(`counters: a batch was rejected with ${errorName(response.errorCode)}`)
        client.invalidateMetadata(VOTES)
        await client.backOff()
      }
      acknowledge()
    }
  }

  /** Records attempted updates. Returns a function to call when they are acknowledged. */
  #recordAttempt(namespace: string, additions: readonly Addition[]): () => void {
    const callbacks = additions.map(({ name, by }) =>
      this.#histories.get(`${namespace}/${name}`)!.startAdd(by),
    )
    return () => {
      for (const callback of callbacks) callback()
    }
  }

  async #readRandom({ process }: ClusterClient): Promise<void> {
    if (process.random() < LIST_PROBABILITY) return await this.#list()
    const namespace = process.random() < 0.5 ? API_NAMESPACE : VOTES
    await this.#read(namespace, NAMES[Math.floor(process.random() * NAMES.length)]!)
  }

  /** Reads and checks a counter after it has caught up with its topic. Returns false if the read failed. */
  async #read(namespace: string, name: string): Promise<boolean> {
    const check = this.#histories.get(`${namespace}/${name}`)!.startRead()
    const found = await this.#call(async (counters) => {
      const isCaughtUp = await counters.catchUp(namespace, name)
      return isCaughtUp === true ? await counters.value(namespace, name) : { rejected: 'unavailable' }
    })
    if (found !== null) this.#simulation.countEvent('a counter is read')
    throwIfViolated(`${namespace}/${name}`, check(found === null ? null : Number(found.value)))
    return found !== null
  }

  async #list(): Promise<void> {
    const checks = NAMES.map(
      (name) => [name, this.#histories.get(`${API_NAMESPACE}/${name}`)!.startRead()] as const,
    )
    const page = await this.#call((counters) => counters.page(API_NAMESPACE, '', '', PAGE_MAX))
    const values = page === null ? null : new Map(page)
    for (const [name, check] of checks)
      throwIfViolated(
        `${API_NAMESPACE}/${name} in a list`,
        check(values === null ? null : Number(values.get(name) ?? 0)),
      )
  }

  #call<Result extends object>(
    request: (counters: CounterRouter) => Promise<Result | Rejected>,
  ): Promise<Result | null> {
    return this.#callHost((host) => request(new CounterRouter(host.counters.port)))
  }

  #callHost<Result extends object>(
    request: (host: BrokerHost) => Promise<Result | Rejected>,
  ): Promise<Result | null> {
    return this.#simulation.callRandomBroker(async (host) => {
      try {
        const response = await request(host)
        return isRejected(response) ? null : response
      } catch (error) {
        // The same request is still in progress.
        if (error instanceof ProblemError) return null
        throw error
      }
    })
  }
}

function throwIfViolated(counter: string, violation: string | null): void {
  if (violation !== null) throw new Violation(`counters: ${counter}: ${violation}`)
}

function randomAdditions({ process }: ClusterClient): Addition[] {
  return NAMES.filter(() => process.random() < 0.5).map((name) => {
    const by = Math.floor(process.random() * DELTA_MAX)
    return { name, by: process.random() < SUBTRACT_PROBABILITY ? -by : by }
  })
}
