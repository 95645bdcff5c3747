import { isRejected } from '../../../src/state-machine/pending-requests.ts'
import {
  type LockClient,
  type LockClientRequest,
  type LockClientResponse,
  LockWorkload,
} from '../../support/checkers/lock-workload.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { Violation } from './violation.ts'

const CLIENTS = 6

/** The distributed lock workload. Clients call random brokers. */
export class LockClients {
  readonly #simulation: ClusterSimulation
  readonly #users = new LockWorkload()
  readonly #tasks: Promise<void>[] = []

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
  }

  start(isFinished: () => boolean): void {
    for (let index = 0; index < CLIENTS; index++) {
      const client = this.#simulation.newClient(`k${index}`)
      const user = this.#userOf(client)
      const run = async (): Promise<void> => {
        for (let number = 0; !isFinished(); number++) {
          await user.sleep(this.#simulation.profile.pauseMs * user.random())
          await this.#users.use(user, `k${index}-${number}`)
        }
      }
      this.#tasks.push(run())
    }
    for (const task of this.#tasks) this.#simulation.spawn(task)
  }

  /** Waits for all clients, then checks the history. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#tasks)
    const [violation] = this.#users.violations()
    if (violation !== undefined) throw new Violation(`locks: ${violation}`)
    for (const { kind } of this.#users.history) this.#simulation.countEvent(`lock operation: ${kind}`)
  }

  #userOf(client: ClusterClient): LockClient {
    const { process } = client
    return {
      random: () => process.random(),
      nowMs: () => this.#simulation.clock.nowMs,
      sleep: (ms) => process.sleep(ms),
      pause: () => client.backOff(),
      send: (request) => this.#submit(request),
    }
  }

  /** Returns null if the request was rejected or got no reply. */
  async #submit(request: LockClientRequest): Promise<LockClientResponse | null> {
    const { name } = request
    const reply = await this.#simulation.callRandomBroker(({ locks }) => {
      if (request.kind !== 'acquire') return locks.port.submit(name, request)
      const { id, attempt, ttlMs, waitMs } = request
      const acquisition = { name, id, attempt, owner: id, data: '', limit: 1, ttlMs, delayMs: 0 }
      return locks.port.submit(name, { kind: 'acquire', request: acquisition, waitMs })
    })
    if (reply === null || isRejected(reply)) return null
    if (reply.kind === 'held') return { kind: 'held', token: reply.grant.token }
    if (reply.kind === 'busy') return { kind: 'busy', holder: reply.lock.holders[0]! }
    return { kind: reply.kind === 'lost' || reply.kind === 'released' ? reply.kind : 'waiting' }
  }
}
