import { isRejected } from '../../../src/state-machine/pending-requests.ts'
import { callLockRoute } from '../../process/crash/locks/workload.ts'
import {
  type LockClient,
  type LockClientRequest,
  type LockClientResponse,
  LockWorkload,
} from '../../support/checkers/lock-workload.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { toAnySocket } from './socket-calls.ts'
import { Violation } from './violation.ts'

const CLIENTS = 6

/**
 * The distributed lock workload. Half of the clients call the HTTP routes of random brokers over WebSockets. The
 * others submit commands, so that the attempts of one request ID reach the leader through different brokers.
 */
export class LockClients {
  readonly #simulation: ClusterSimulation
  readonly #users = new LockWorkload()
  readonly #tasks: Promise<void>[] = []

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
  }

  start(isFinished: () => boolean): void {
    const send = toAnySocket(this.#simulation, 'locks')
    for (let index = 0; index < CLIENTS; index++) {
      const client = this.#simulation.newClient(`k${index}`)
      const user = this.#userOf(client, (request) =>
        index % 2 === 0 ? callLockRoute(send, request) : this.#submit(request),
      )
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

  #userOf(client: ClusterClient, send: LockClient['send']): LockClient {
    const { process } = client
    return {
      random: () => process.random(),
      nowMs: () => this.#simulation.clock.nowMs,
      sleep: (ms) => process.sleep(ms),
      pause: () => client.backOff(),
      send,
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
    if (reply.kind === 'busy') {
      const { owner, token } = reply.lock.holders[0]!
      return { kind: 'busy', holder: { id: owner, token } }
    }
    return { kind: reply.kind === 'lost' || reply.kind === 'released' ? reply.kind : 'waiting' }
  }
}
