import { createHash } from 'node:crypto'
import { type ObjectStore, StoreError } from '../../../../src/storage/objects/object-store.ts'
import { listingRank } from '../../../support/fakes/unordered-store.ts'
import type { BrokerHost } from '../broker-host.ts'
import type { ClusterClient } from '../cluster-client.ts'
import type { EventLog } from '../event-log.ts'

export type BucketOperation = 'put' | 'get' | 'scan' | 'delete'

/** The parts of a `ClusterSimulation` that its bucket uses. */
interface BucketContext {
  readonly random: () => number
  readonly events: EventLog
  /** Its timers outlive every broker. */
  readonly admin: ClusterClient
  readonly isInjectingFaults: boolean
  countEvent(description: string): void
}

const LATENCY_MS_MAX = 20
const STALL_MS_MAX = 8_000
/** Small pages let objects appear and disappear during a listing. */
const PAGE_OBJECTS = 4
/** The share of requests that get each of these faults while random faults are injected. */
const FAULTS = { fails: 0.03, stalls: 0.02, 'fails after taking effect': 0.03, 'gets no response': 0.003 }

/** A bucket on the simulated clock. A request that was sent can take effect after its broker has died. */
export class SimulatedBucket {
  readonly objects = new Map<string, Buffer>()
  /** The keys of lost objects that an operator has put back, perhaps into a folder that has been removed. */
  readonly restoredKeys = new Set<string>()
  /** The brokers whose requests all fail. */
  readonly unreachableFrom = new Set<BrokerHost>()
  /** Called when a request is sent. Returns a delay for its effect, or null to leave that to chance. */
  onRequest: ((host: BrokerHost, operation: BucketOperation) => number | null) | null = null
  /** Called when a request takes effect. */
  onEffect: ((host: BrokerHost, operation: BucketOperation, key: string) => void) | null = null
  /** Called before a broker's request deletes an object. */
  onDelete: ((key: string, bytes: Buffer) => void) | null = null
  /** For the content of a replaced object, what it replaced. A bucket with versioning keeps that. */
  readonly previousVersions = new WeakMap<Buffer, Buffer>()
  readonly #simulation: BucketContext
  /** Fail the requests that got no response. */
  readonly #unanswered: (() => void)[] = []

  constructor(simulation: BucketContext) {
    this.#simulation = simulation
  }

  /** Returns the store for the current process of `host`, or for a command that runs in `process` on that host. */
  storeOf(host: BrokerHost, process = host.process): ObjectStore {
    const { objects } = this
    const existing = (key: string): Buffer => {
      const bytes = objects.get(key)
      if (bytes === undefined) throw new StoreError('missing', `${key} does not exist`)
      return bytes
    }
    const versionOf = (key: string) => createHash('sha256').update(existing(key)).digest('hex')
    const send = <Result>(operation: BucketOperation, key: string, apply: () => Result) =>
      new Promise<Result>((resolve, reject) => {
        if (!process.isAlive) return
        const respond = (result: Result | StoreError): void =>
          void process.setTimer(process.random() * LATENCY_MS_MAX, () =>
            result instanceof StoreError ? reject(result) : resolve(result),
          )
        this.#send(host, operation, key, apply, respond)
      })
    return {
      url: '/archive',
      put: (key, content, _signal, replacedVersion) => {
        const bytes = Buffer.concat([content as Buffer | readonly Buffer[]].flat())
        return send('put', key, () => {
          if (replacedVersion === undefined ? objects.has(key) : versionOf(key) !== replacedVersion)
            throw new StoreError('exists', `${key} already exists`)
          if (replacedVersion !== undefined) this.previousVersions.set(bytes, existing(key))
          objects.set(key, bytes)
        })
      },
      versionOf: (key) => send('get', key, () => versionOf(key)),
      get: (key, position, byteLength) =>
        send('get', key, () => {
          const bytes = existing(key)
          if (position > 0) this.#simulation.countEvent('archive: a block is downloaded')
          return Buffer.from(bytes.subarray(position, position + byteLength))
        }),
      async *scan(prefix) {
        for (let after: string | undefined = ''; after !== undefined; ) {
          const from: string = after
          const page = await send('scan', prefix, () =>
            [...objects.keys()]
              .filter((key) => key.startsWith(prefix) && listingRank(key) > from)
              .sort((a, b) => (listingRank(a) < listingRank(b) ? -1 : 1))
              .slice(0, PAGE_OBJECTS)
              .map((key) => ({ key, byteLength: objects.get(key)!.length })),
          )
          yield page
          after = page.length < PAGE_OBJECTS ? undefined : listingRank(page.at(-1)!.key)
        }
      },
      delete: (key) =>
        send('delete', key, () => {
          if (objects.has(key)) this.onDelete?.(key, existing(key))
          objects.delete(key)
        }),
      probe: async () => {},
      listUploads: async () => [],
      lock: () => Promise.reject(new Error('an archive has no lock')),
    }
  }

  /** Ends all faults. */
  restore(): void {
    this.unreachableFrom.clear()
    this.onRequest = null
    for (const fail of this.#unanswered.splice(0)) fail()
  }

  #send<Result>(
    host: BrokerHost,
    operation: BucketOperation,
    key: string,
    apply: () => Result,
    respond: (result: Result | StoreError) => void,
  ): void {
    const { random, admin, events } = this.#simulation
    const fault = this.unreachableFrom.has(host) ? 'fails' : this.#drawFault()
    const fail = () => respond(new StoreError('unavailable', `503 for ${key}`))
    if (fault !== null) this.#simulation.countEvent(`archive: a ${operation} ${fault}`)
    if (fault === 'fails') {
      fail()
      return
    }
    const delayMs =
      this.onRequest?.(host, operation) ?? random() * (fault === 'stalls' ? STALL_MS_MAX : LATENCY_MS_MAX)
    if (delayMs === Number.POSITIVE_INFINITY) return
    admin.process.setTimer(delayMs, () => {
      let result: Result | StoreError
      try {
        result = apply()
      } catch (error) {
        result = error as StoreError
      }
      const outcome = [result instanceof StoreError ? result.kind : 'ok', fault ?? []].flat().join(', ')
      if (operation === 'put' || operation === 'delete')
        events.add(host.name, `${operation} ${key.slice(key.indexOf('/') + 1)}: ${outcome}`)
      this.onEffect?.(host, operation, key)
      if (fault === 'gets no response') this.#unanswered.push(fail)
      else if (fault === 'fails after taking effect') fail()
      else respond(result)
    })
  }

  #drawFault(): keyof typeof FAULTS | null {
    if (!this.#simulation.isInjectingFaults) return null
    let choice = this.#simulation.random()
    for (const [fault, share] of Object.entries(FAULTS)) {
      choice -= share
      if (choice < 0) return fault as keyof typeof FAULTS
    }
    return null
  }
}
