import { isRefused } from '../../src/machine/answers.ts'
import { type LockUser, LockUsers, type LockWish, type LockWord } from '../support/lock-users.ts'
import type { ClusterClient } from './cluster-client.ts'
import { Violation } from './violation.ts'
import type { World } from './world.ts'

const CLIENTS = 6

/** Clients that use locks at any of the brokers. */
export class LockClients {
  readonly #world: World
  readonly #users = new LockUsers()
  readonly #lives: Promise<void>[] = []

  constructor(world: World) {
    this.#world = world
  }

  begin(isOver: () => boolean): void {
    for (let index = 0; index < CLIENTS; index++) {
      const client = this.#world.newClient(`k${index}`)
      const user = this.#userOf(client)
      const live = async (): Promise<void> => {
        for (let number = 0; !isOver(); number++) {
          await user.sleep(this.#world.habits.pauseMs * user.random())
          await this.#users.use(user, `k${index}-${number}`)
        }
      }
      this.#lives.push(live())
    }
    for (const life of this.#lives) this.#world.begin(life)
  }

  /** Waits until everybody was answered. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#lives)
    const [fault] = this.#users.faults()
    if (fault !== undefined) throw new Violation(`locks: ${fault}`)
    for (const { kind } of this.#users.asked) this.#world.counted(`a lock: ${kind}`)
  }

  #userOf(client: ClusterClient): LockUser {
    const { process } = client
    return {
      random: () => process.random(),
      nowMs: () => this.#world.clock.nowMs,
      sleep: (ms) => process.sleep(ms),
      pause: () => client.pause(),
      ask: (wish) => this.#ask(wish),
    }
  }

  /** null: refused, or nothing was heard. */
  async #ask(wish: LockWish): Promise<LockWord | null> {
    const { name } = wish
    const reply = await this.#world.askSome(({ locks }) => {
      if (wish.kind !== 'acquire') return locks.port.submit(name, wish)
      const { id, attempt, ttlMs, waitMs } = wish
      const ask = { name, id, attempt, owner: id, data: '', limit: 1, ttlMs, delayMs: 0 }
      return locks.port.submit(name, { kind: 'acquire', ask, waitMs })
    })
    if (reply === null || isRefused(reply)) return null
    if (reply.kind === 'held') return { kind: 'held', token: reply.held.token }
    if (reply.kind === 'busy') return { kind: 'busy', holder: reply.lock.holders[0]! }
    return { kind: reply.kind === 'lost' || reply.kind === 'released' ? reply.kind : 'waiting' }
  }
}
