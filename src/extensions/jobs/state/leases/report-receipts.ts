import { textBytes } from '../../../../base/byte-account.ts'
import { sumBy } from '../../../../base/collections.ts'
import type { MemoryAccount, MemoryPool } from '../../../../base/memory-pool.ts'
import { NO_CHANGE, type ServiceDecision } from '../../../../state-machine/service/service-machine.ts'
import type { TimerChange } from '../../../../state-machine/state-machine.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { DispatchCommand, JobReport, ReportStatus } from '../job-commands.ts'

/** The number of receipts that are kept per queue and user. */
export const RECEIPTS_MAX = 1_000
/** How long the receipts of a queue and user are kept after the last one was added. */
export const RECEIPT_RETENTION_MS = 600_000
/** The estimated memory of a receipt without its text, and of a reporter's empty set with its timer. */
const RECEIPT_BYTES = 100
const REPORTER_BYTES = 1_500

const COMPLETION_STATUSES = ['ok', 'result-dropped'] as const

type AcceptedReport = readonly [JobReport, ReportStatus]

/** A user that reports on the work of a queue. */
interface Reporter {
  readonly queue: string
  readonly user: string | null
}

/** Adds receipts for a reporter, or removes all of them if `added` is null. */
export interface ReceiptsEvent extends Reporter {
  readonly kind: 'receipts'
  readonly added: readonly string[] | null
}

/**
 * Remembers recent reports that ended a lease, so that their repetition gets the same status. A job stores only
 * its last result until it is removed.
 */
export class ReportReceipts {
  readonly #memory: MemoryPool
  readonly #entries = new StateMap<string, Reporter & { readonly receipts: Set<string> }>()

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** Returns the status with which a report was accepted, or undefined if it has no receipt. */
  statusOf(reporter: Reporter, report: JobReport): ReportStatus | undefined {
    const receipts = this.#entries.get(keyOf(reporter))?.receipts
    const statuses = report.action === 'complete' ? COMPLETION_STATUSES : (['ok'] as const)
    return statuses.find((status) => receipts?.has(receiptOf([report, status])))
  }

  /** Receipts share their pool with idempotency keys, without which an SDK cannot enqueue. */
  #memoryOf(user: string | null): MemoryAccount {
    return this.#memory.of(user).resource('the list of report receipts')
  }

  /** Returns the decision that stores receipts for accepted reports, if the user has the memory for them. */
  add(
    reporter: Reporter,
    reports: readonly AcceptedReport[],
  ): ServiceDecision<DispatchCommand, ReceiptsEvent, never> {
    const added = reports.map(receiptOf)
    if (!this.#memoryOf(reporter.user).fits(REPORTER_BYTES + sumBy(added, bytesOf))) return NO_CHANGE
    return { events: [{ kind: 'receipts', ...reporter, added }], timers: [expiryTimer(reporter)] }
  }

  /** Returns the timers that restart the retention on a new leader. */
  resume(): TimerChange<DispatchCommand>[] {
    return Array.from(this.#entries.entries(), ([, reporter]) => expiryTimer(reporter))
  }

  apply({ queue, user, added }: ReceiptsEvent): void {
    const key = keyOf({ queue, user })
    const account = this.#memoryOf(user)
    if (!this.#entries.has(key)) {
      this.#entries.set(key, { queue, user, receipts: new Set() })
      account.add(REPORTER_BYTES)
    }
    const { receipts } = this.#entries.get(key)!
    for (const receipt of added ?? []) {
      if (!receipts.delete(receipt)) account.add(bytesOf(receipt))
      receipts.add(receipt)
    }
    for (const oldest of receipts) {
      if (added !== null && receipts.size <= RECEIPTS_MAX) return
      receipts.delete(oldest)
      account.add(-bytesOf(oldest))
    }
    this.#entries.delete(key)
    account.add(-REPORTER_BYTES)
  }

  *checkpoint(): Generator<ReceiptsEvent, void, undefined> {
    for (const [, { receipts, ...reporter }] of this.#entries.checkpointEntries())
      yield { kind: 'receipts', ...reporter, added: [...receipts] }
  }
}

function keyOf({ queue, user }: Reporter): string {
  return JSON.stringify([queue, user])
}

function receiptOf([{ id, token, action }, status]: AcceptedReport): string {
  return [status === 'ok' ? action : status, token, id].join(' ')
}

function bytesOf(receipt: string): number {
  return RECEIPT_BYTES + textBytes(receipt)
}

function expiryTimer({ queue, user }: Reporter): TimerChange<DispatchCommand> {
  const command = { kind: 'expire-receipts', queue, user } as const
  return { key: `receipts ${keyOf(command)}`, delayMs: RECEIPT_RETENTION_MS, queue: 'receipts', command }
}
