import { tryOrNull } from '../../base/errors.ts'
import { integerInRange, nullOr, objectOf } from '../../base/peer-schemas.ts'
import { type Stopwatch, startStopwatch } from '../../base/stopwatch.ts'
import { sleep } from '../../base/timing.ts'
import { readFileIfExists, replaceFileAtomically } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { ManifestHeader } from '../repository/manifest.ts'
import type { RestoreTarget } from './restore.ts'

const STATUS_NAME = 'standby-status'
const STATUS_INTERVAL_MS = 500
const STATUS_POLL_MS = 50
/** A follower that does not rewrite its status for this long counts as stopped. */
const STATUS_AGE_MS_MAX = 2_000

/** The state that a running follower publishes in its directory. */
export interface StandbyStatus {
  /** The last applied backup, or null if this follower has applied none. */
  readonly sequence: number | null
  /** A failover loses at most the writes of this time. Null if that is unknown. */
  readonly lagMs: number | null
}

const isStatus = objectOf<StandbyStatus & { tick: number }>({
  sequence: nullOr(integerInRange(1)),
  lagMs: nullOr(integerInRange(0)),
  tick: integerInRange(0),
})

/**
 * Bounds the loss of a failover without comparing the clocks of two machines (ADR 111). The snapshot of backup N is
 * taken after backup N-1 was committed. It is therefore younger than any poll that found only backup N-2.
 */
export class StandbyLag {
  /** The last poll that found each of the newest backups, oldest first. */
  #polls: { readonly sequence: number; readonly age: Stopwatch }[] = []
  #completeAge: Stopwatch | null = null

  /** Records that the directory has the repository's newest backup. `age` was started before the listing. */
  onApplied(
    { sequence, behindCount }: Pick<ManifestHeader, 'sequence' | 'behindCount'>,
    age: Stopwatch,
  ): void {
    const earlier = this.#polls.findLast((poll) => poll.sequence <= sequence - 2)
    // A partial backup keeps the records of the last complete one.
    if (earlier !== undefined && behindCount === 0) this.#completeAge = earlier.age
    this.#polls = [...this.#polls.filter((poll) => poll.sequence !== sequence).slice(-2), { sequence, age }]
  }

  get status(): StandbyStatus {
    const lagMs = this.#completeAge === null ? null : Math.ceil(this.#completeAge())
    return { sequence: this.#polls.at(-1)?.sequence ?? null, lagMs }
  }
}

/** Rewrites a follower's status file until `signal` aborts, also during a long copy. Then empties the file. */
export async function publishStatus(
  { fileSystem, path, environment }: RestoreTarget,
  lag: StandbyLag,
  signal: AbortSignal,
  onStatus?: (status: StandbyStatus) => Promise<void>,
): Promise<void> {
  const write = (text: string) =>
    replaceFileAtomically(fileSystem, path, STATUS_NAME, Buffer.from(text)).catch((error: unknown) => {
      // A reader takes an unchanged file for a stopped follower.
      if (!(error instanceof StorageError)) throw error
    })
  for (let tick = 0; !signal.aborted; await sleep(environment, STATUS_INTERVAL_MS, signal)) {
    await write(JSON.stringify({ ...lag.status, tick: tick++ }))
    await onStatus?.(lag.status)
  }
  await write('')
}

/**
 * Resolves to the status of the follower that is running on a directory, or to null if there is none. Takes up to a
 * second: only a status that was computed during this call has a known age, so it waits for the second change.
 */
export async function readStatus({
  fileSystem,
  path,
  environment,
}: RestoreTarget): Promise<StandbyStatus | null> {
  const age = startStopwatch(environment)
  const read = async () => (await readFileIfExists(fileSystem, `${path}/${STATUS_NAME}`))?.toString() ?? ''
  let text = await read()
  for (let changeCount = 0, changedMs = environment.monotonicMs(); changeCount < 2; ) {
    if (text === '' || environment.monotonicMs() - changedMs > STATUS_AGE_MS_MAX) return null
    await sleep(environment, STATUS_POLL_MS)
    const previous = text
    text = await read()
    if (text === previous) continue
    changeCount++
    changedMs = environment.monotonicMs()
  }
  const status: unknown = tryOrNull(() => JSON.parse(text))
  if (!isStatus(status)) return null
  return { sequence: status.sequence, lagMs: status.lagMs === null ? null : status.lagMs + Math.ceil(age()) }
}

/** Returns the sentence with which every command reports the loss of a failover. */
export function describeLag(lagMs: number | null): string {
  return lagMs === null
    ? 'what a failover now loses is unknown'
    : `a failover now loses up to ${Math.ceil(lagMs / 1_000)} s`
}
