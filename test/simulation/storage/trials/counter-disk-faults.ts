import assert from 'node:assert/strict'
import type { HttpRequest } from '../../../../src/endpoint/http-route.ts'
import { CounterRouter } from '../../../../src/extensions/counters/http/counter-router.ts'
import { counterService } from '../../../../src/extensions/counters/service.ts'
import { ANONYMOUS } from '../../../../src/model/security/access-control.ts'
import { encodeBatch } from '../../../../src/protocol/records.ts'
import { isRejected } from '../../../../src/state-machine/pending-requests.ts'
import type { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { CounterHistory } from '../../../support/checkers/counter-history.ts'
import { produce } from '../../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../../support/clients/wire-client.ts'
import type { Trial } from './fault-scenario.ts'
import { failOnce, ServiceHarness } from './service-harness.ts'

const API_NAMESPACE = 'asked'
const VOTES = 'votes'
const NAMES = ['a', 'b', 'c', 'd']
const ROUNDS = 8
const ROUND_MS = 100
const LOAD_TRIES_MAX = 100

/**
 * Restarts the counter service after one disk fault. Acknowledged additions, retries with an Idempotency-Key
 * and records of a counter topic must each count exactly once.
 */
export const counterFaults: Trial = {
  name: 'one disk fault in the counter service',
  run: (random) => failOnce(random, (disk) => CounterRun.run(disk)),
}

/** A broker with clients that increment counters through the API and through a counter topic. */
class CounterRun {
  readonly #harness = new ServiceHarness()
  readonly #histories = new Map(
    [API_NAMESPACE, VOTES].flatMap((namespace) =>
      NAMES.map((name) => [`${namespace}/${name}`, new CounterHistory()]),
    ),
  )
  /** Unacknowledged requests, by idempotency key. */
  readonly #unacknowledged = new Map<string, { readonly by: number; readonly acknowledge: () => void }>()
  #counters = counterService.clone()
  operationCount = 0

  static async run(disk: Parameters<ServiceHarness['startFaultInjection']>[0]): Promise<CounterRun> {
    const run = new CounterRun()
    const harness = run.#harness
    const client = await run.#start()
    await harness.settled(harness.broker.createTopic(client, VOTES, { 'counter.enable': 'true' }))
    harness.startFaultInjection(disk)
    for (let round = 1; round <= ROUNDS; round++) {
      const requests = [run.#vote(client, round)]
      for (const adder of NAMES) requests.push(run.#add(`${adder} ${round}`, round))
      await harness.settled(Promise.all(requests))
      await harness.advance(ROUND_MS)
    }
    run.operationCount = harness.stopFaultInjection()
    return run
  }

  async checkAfter(ending: 'crash' | 'kill'): Promise<void> {
    const harness = this.#harness
    await this.#start(harness.broker.fileSystem[ending]())
    await harness.settled(this.#read())
    // Retry until every request is acknowledged, so that the expected sums are exact.
    for (let tries = 0; this.#unacknowledged.size > 0; tries++) {
      assert(tries < LOAD_TRIES_MAX, 'the counter service did not recover')
      const retries = [...this.#unacknowledged].map(([key, { by }]) => this.#add(key, by))
      await harness.settled(Promise.all(retries))
    }
    await harness.settled(this.#read())
    await harness.settled(harness.broker.stop())
  }

  #start(fileSystem?: MemoryFileSystem): Promise<WireClient> {
    this.#counters = counterService.clone()
    return this.#harness.start(this.#counters, fileSystem)
  }

  #recordAttempt(namespace: string, by: number): () => void {
    const acknowledge = NAMES.map((name) => this.#histories.get(`${namespace}/${name}`)!.startAdd(by))
    return () => {
      for (const one of acknowledge) one()
    }
  }

  async #add(key: string, by: number): Promise<void> {
    const { acknowledge } = this.#unacknowledged.get(key) ?? {
      acknowledge: this.#recordAttempt(API_NAMESPACE, by),
    }
    this.#unacknowledged.set(key, { by, acknowledge })
    const changes = NAMES.map((name) => ({ kind: 'add', name, by }) as const)
    const request = { principal: ANONYMOUS, idempotency: { key, requestHash: key } } as HttpRequest
    const changed = await new CounterRouter(this.#counters.port).change(API_NAMESPACE, changes, request)
    if (isRejected(changed)) return
    this.#unacknowledged.delete(key)
    acknowledge()
  }

  async #vote(client: WireClient, by: number): Promise<void> {
    const acknowledge = this.#recordAttempt(VOTES, by)
    const records = NAMES.map((name) => ({ key: Buffer.from(name), value: Buffer.from(`${by}`) }))
    const { errorCode } = await produce(client, VOTES, encodeBatch({ records }))
    if (errorCode === 0) acknowledge()
  }

  /** Validates all counters after they have caught up with their topic. */
  async #read(): Promise<void> {
    const all = new CounterRouter(this.#counters.port)
    for (const [id, history] of this.#histories) {
      const [namespace, name] = id.split('/') as [string, string]
      const check = history.startRead()
      let isCaughtUp = await all.catchUp(namespace, name)
      for (let tries = 0; isCaughtUp !== true; tries++) {
        assert(tries < LOAD_TRIES_MAX, `${id} did not catch up`)
        await new Promise<void>((resolve) => this.#harness.environment.setTimer(ROUND_MS, resolve))
        isCaughtUp = await all.catchUp(namespace, name)
      }
      const found = await all.value(namespace, name)
      assert(!isRejected(found), `${id} cannot be read`)
      assert.equal(check(Number(found.value)), null, id)
    }
  }
}
