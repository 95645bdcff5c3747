import type { Environment, Timer } from '../../../base/environment.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { ServiceWorker } from '../../../state-machine/service/service-worker.ts'
import type { CounterPort } from '../state/counter-command.ts'
import type { SettingsSnapshotCommand, SettingsSnapshotReply } from '../state/settings/settings-command.ts'
import type { CounterSettingsStore } from '../state/settings/settings-store.ts'

const RECONCILE_DELAY_MS = 1_000

/**
 * Copies the counter namespace settings from the first partition, which is authoritative, to the other
 * partitions. The request that changes settings does that too, but it can fail halfway. Runs after each
 * change and each failover, until it succeeds.
 */
export class SettingsReconciler implements ServiceWorker {
  readonly #port: CounterPort
  readonly #environment: Environment
  #timer: Timer | null = null
  #isClosed = false

  constructor(settings: CounterSettingsStore, port: CounterPort, environment: Environment) {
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
    this.#timer ??= this.#environment.setTimer(RECONCILE_DELAY_MS, async () => {
      this.#timer = null
      if (!(await this.#reconcile())) this.#schedule()
    })
  }

  async #reconcile(): Promise<boolean> {
    const [first, ...others] = this.#port.allPartitions
    const reply = await this.#submit(first!, { kind: 'snapshot-settings' })
    if (reply === null || !('snapshot' in reply)) return false
    const command = { kind: 'adopt-snapshot', snapshot: reply.snapshot } as const
    const replies = await Promise.all(others.map((key) => this.#submit(key, command)))
    return replies.every((result) => result !== null && 'isAdopted' in result && result.isAdopted)
  }

  async #submit(key: number, command: SettingsSnapshotCommand): Promise<SettingsSnapshotReply | null> {
    const reply = await this.#port.submit(key, command, null)
    return isRejected(reply) || !('settings' in reply) ? null : (reply.settings as SettingsSnapshotReply)
  }
}
