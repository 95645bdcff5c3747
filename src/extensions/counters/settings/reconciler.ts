import type { Environment, Timer } from '../../../base/environment.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { SystemWorker } from '../../../machine/system/system-worker.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { MACHINE_KEYS } from '../counter-name.ts'
import type { SettingsKeeper } from './keeper.ts'
import type { SnapshotCommand, SnapshotReply } from './settings-command.ts'

const DELAY_MS = 1_000

type Port = Pick<RoutePort<CounterCommand, CounterReply, CounterQuery>, 'submit'>

/**
 * Copies the namespace settings from the first partition, which decides them, to the other partitions. The request that
 * changes settings does that too, but it can fail halfway. Runs after each change and each failover, until it succeeds.
 */
export class SettingsReconciler implements SystemWorker {
  readonly #port: Port
  readonly #environment: Environment
  #timer: Timer | null = null
  #isClosed = false

  constructor(settings: SettingsKeeper, port: Port, environment: Environment) {
    this.#port = port
    this.#environment = environment
    settings.onConfigured = () => this.#schedule()
    if (settings.revision > 0) this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #schedule(): void {
    if (this.#isClosed) return
    this.#timer ??= this.#environment.setTimer(DELAY_MS, async () => {
      this.#timer = null
      if (!(await this.#copy())) this.#schedule()
    })
  }

  async #copy(): Promise<boolean> {
    const [first, ...others] = MACHINE_KEYS
    const reply = await this.#submit(first!, { kind: 'snapshot-settings' })
    if (reply === null || !('snapshot' in reply)) return false
    const command = { kind: 'adopt-snapshot', snapshot: reply.snapshot } as const
    const replies = await Promise.all(others.map((key) => this.#submit(key, command)))
    return replies.every((one) => one !== null && 'isAdopted' in one && one.isAdopted)
  }

  async #submit(key: string, command: SnapshotCommand): Promise<SnapshotReply | null> {
    const reply = await this.#port.submit(key, command, null)
    return isRefused(reply) || !('settings' in reply) ? null : (reply.settings as SnapshotReply)
  }
}
