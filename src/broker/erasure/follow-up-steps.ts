import { assert } from '../../base/assert.ts'
import type { Erasure, ErasureTopic, KeyErasure } from '../../model/broker/erasure.ts'
import type { StoredErasure } from '../metadata/erasure-entry.ts'

/** The pause after a follow-up starts at this and doubles, so a producer that forges origins causes few of them. */
const PAUSE_MS_MIN = 100

/** The result of the controller's search for a request's copies, after the services' output buffers were drained. */
interface Findings {
  /** The copies that were written after the request's end offsets. */
  readonly lateCopies: readonly ErasureTopic[]
  /** Whether the topic exists in which the delay service keeps its copies of long-delayed records. */
  readonly hasCopiesTopic: boolean
  /** Whether the cluster has the log of a service through which records pass. */
  readonly hasCopyingLogs: boolean
  /** Returns whether a service has read the topic with this ID, and thus can have copied its records. */
  hasBeenSource(topicId: string): boolean
}

/** The follow-up that the controller stores next. */
export type FollowUpPlan =
  | { readonly kind: 'none' }
  /** Erases the late copies, and the delay service's copies of the records in `origins`. */
  | {
      readonly kind: 'keys'
      readonly lateCopies: readonly ErasureTopic[]
      readonly origins: readonly ErasureTopic[]
    }
  /** Erases the services' logs. It is the last one, because every other copy passes through those logs. */
  | { readonly kind: 'services' }

/**
 * Returns whether a request can need follow-ups. A follow-up needs none, because the search for its original continues.
 * The ranges show that, and not `followUpOf`, which the copies of a link or a restore lack.
 */
export function hasFollowUps<Request extends Erasure>(erasure: Request): erasure is Request & KeyErasure {
  return erasure.kind === 'keys' && erasure.topics.every(({ offsets, origins }) => !offsets && !origins)
}

/**
 * Returns whether a request's follow-ups are complete, or the controller must wait, or must search for further copies.
 * @param earlier The request's follow-ups, oldest first.
 */
export function nextFollowUpStep(
  earlier: readonly Pick<StoredErasure, 'kind' | 'completion'>[],
  wallMs: number,
): 'done' | 'wait' | 'search' {
  const last = earlier.at(-1)
  if (last === undefined) return 'search'
  if (last.completion === null) return 'wait'
  if (last.kind === 'services') return 'done'
  // A completion by a controller whose clock was ahead must not extend the pause.
  const pausedMs = Math.abs(wallMs - last.completion.completedMs)
  return pausedMs < PAUSE_MS_MIN * 2 ** earlier.length ? 'wait' : 'search'
}

/** Returns the follow-up for the result of a search. `earlier` has the request's follow-ups, oldest first. */
export function planFollowUp(erasure: Erasure, earlier: readonly Erasure[], found: Findings): FollowUpPlan {
  assert(hasFollowUps(erasure), 'only an original request with keys has follow-ups')
  assert(earlier.at(-1)?.kind !== 'services', "the follow-up for the services' logs must be the last one")
  const { lateCopies } = found
  // A follow-up with origins covers its own ranges and all earlier ones. Those that a restore has added have none.
  const lastCovered = earlier.findLastIndex(({ topics }) => topics.some(({ origins }) => origins))
  const uncovered = lastCovered < 0 ? [erasure, ...earlier] : earlier.slice(lastCovered + 1)
  const ranges = [...uncovered.flatMap(({ topics }) => topics), ...lateCopies]
  const origins = found.hasCopiesTopic ? ranges.filter(({ id }) => found.hasBeenSource(id)) : []
  if (lateCopies.length > 0 || origins.length > 0) return { kind: 'keys', lateCopies, origins }
  return { kind: found.hasCopyingLogs ? 'services' : 'none' }
}
