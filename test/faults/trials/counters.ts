import assert from 'node:assert/strict'
import { ANONYMOUS } from '../../../src/base/access.ts'
import type { HttpRequest } from '../../../src/base/http-route.ts'
import { Counters } from '../../../src/extensions/counters/counters.ts'
import { counters } from '../../../src/extensions/counters/system.ts'
import { isRefused } from '../../../src/machine/answers.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { CounterHistory } from '../../support/counter-history.ts'
import { produce } from '../../support/data-requests.ts'
import type { WireClient } from '../../support/wire-client.ts'
import { failOnce, HostedLife } from './hosted-life.ts'
import type { Trial } from './trial.ts'

const ASKED = 'asked'
const VOTES = 'votes'
const NAMES = ['a', 'b', 'c', 'd']
const ROUNDS = 8
const ROUND_MS = 100
const LOAD_TRIES_MAX = 100

/**
 * The trial of a disk that fails once under counters, of which then only the disk is left: each is the sum of what was answered, and of
 * what is sent again under its Idempotency-Key; and a topic that counts is counted once.
 */
export const counterFaults: Trial = {
  name: 'counters whose disk fails once',
  run: (random) => failOnce(random, (disk) => Life.run(disk)),
}

/** A broker with counters, clients that add to them, and one that writes to a topic that counts. */
class Life {
  readonly #hosted = new HostedLife()
  readonly #histories = new Map(
    [ASKED, VOTES].flatMap((space) => NAMES.map((name) => [`${space}/${name}`, new CounterHistory()])),
  )
  /** Lists of additions that were not answered, by their keys. */
  readonly #unanswered = new Map<string, { readonly by: number; readonly answered: () => void }>()
  #counters = counters.another()
  operationCount = 0

  static async run(disk: Parameters<HostedLife['beginToFail']>[0]): Promise<Life> {
    const life = new Life()
    const hosted = life.#hosted
    const client = await life.#start()
    await hosted.settled(hosted.broker.createTopic(client, VOTES, { 'counter.enable': 'true' }))
    hosted.beginToFail(disk)
    for (let round = 1; round <= ROUNDS; round++) {
      const asked = [life.#vote(client, round)]
      for (const adder of NAMES) asked.push(life.#add(`${adder} ${round}`, round))
      await hosted.settled(Promise.all(asked))
      await hosted.pass(ROUND_MS)
    }
    life.operationCount = hosted.endToFail()
    return life
  }

  async checkAfter(ending: 'crash' | 'kill'): Promise<void> {
    const hosted = this.#hosted
    await this.#start(hosted.broker.fileSystem[ending]())
    await hosted.settled(this.#read())
    // Whoever was not answered sends it again, until everybody knows what was counted.
    for (let tries = 0; this.#unanswered.size > 0; tries++) {
      assert(tries < LOAD_TRIES_MAX, 'the counters do not count again')
      const again = [...this.#unanswered].map(([key, { by }]) => this.#add(key, by))
      await hosted.settled(Promise.all(again))
    }
    await hosted.settled(this.#read())
    await hosted.settled(hosted.broker.stop())
  }

  #start(fileSystem?: MemoryFileSystem): Promise<WireClient> {
    this.#counters = counters.another()
    return this.#hosted.start(this.#counters, fileSystem)
  }

  #tried(space: string, by: number): () => void {
    const answered = NAMES.map((name) => this.#histories.get(`${space}/${name}`)!.tried(by))
    return () => {
      for (const one of answered) one()
    }
  }

  async #add(key: string, by: number): Promise<void> {
    const { answered } = this.#unanswered.get(key) ?? { answered: this.#tried(ASKED, by) }
    this.#unanswered.set(key, { by, answered })
    const changes = NAMES.map((name) => ({ kind: 'add', name, by }) as const)
    const request = { principal: ANONYMOUS, idempotency: { key, requestHash: key } } as HttpRequest
    const changed = await new Counters(this.#counters.port).change(ASKED, changes, request)
    if (isRefused(changed)) return
    this.#unanswered.delete(key)
    answered()
  }

  async #vote(client: WireClient, by: number): Promise<void> {
    const answered = this.#tried(VOTES, by)
    const records = NAMES.map((name) => ({ key: Buffer.from(name), value: Buffer.from(`${by}`) }))
    const { errorCode } = await produce(client, VOTES, encodeBatch({ records }))
    if (errorCode === 0) answered()
  }

  /** Reads all counters, once all is counted that their topic has. */
  async #read(): Promise<void> {
    const all = new Counters(this.#counters.port)
    for (const [id, history] of this.#histories) {
      const [space, name] = id.split('/') as [string, string]
      const check = history.asked()
      let isCaughtUp = await all.catchUp(space, name)
      for (let tries = 0; isCaughtUp !== true; tries++) {
        assert(tries < LOAD_TRIES_MAX, `${id} is not counted again`)
        await new Promise<void>((resolve) => this.#hosted.environment.setTimer(ROUND_MS, resolve))
        isCaughtUp = await all.catchUp(space, name)
      }
      const found = await all.value(space, name)
      assert(!isRefused(found), `${id} cannot be read`)
      assert.equal(check(Number(found.value)), null, id)
    }
  }
}
