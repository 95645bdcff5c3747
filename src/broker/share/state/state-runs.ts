import { STORED_STATE, type StateRun, type StoredState } from './share-state-store.ts'

/** The delivery progress of a share-partition. Offsets that no run covers are available. */
export interface ShareProgress {
  readonly startOffset: number
  readonly runs: readonly StateRun[]
}

const { acknowledged, archived, rejected, exhausted } = STORED_STATE

/** Returns whether a record in this state waits for its dead letter. */
export function awaitsDeadLetter(state: StoredState): boolean {
  return state === rejected || state === exhausted
}

/** Archives the runs that wait for dead letters, for a share group that has no dead-letter topic. */
export function skipDeadLetters(runs: readonly StateRun[]): StateRun[] {
  return runs.map(([first, last, state, count]) => [
    first,
    last,
    awaitsDeadLetter(state) ? archived : state,
    count,
  ])
}

/**
 * Returns a share-partition's progress after a change. The start offset moves over finished records, but
 * never over a hole between runs: a consumer may hold those records (KAFKA-18494).
 */
export function patchProgress(current: ShareProgress, patch: ShareProgress): ShareProgress {
  const startOffset = Math.max(current.startOffset, patch.startOffset)
  const runs: StateRun[] = []
  let nextOffset = startOffset
  const append = ([first, last, state, count]: StateRun, endOffset = last + 1): void => {
    const from = Math.max(first, nextOffset)
    const to = Math.min(last, endOffset - 1)
    if (from > to) return
    const isFinished = state === acknowledged || state === archived
    appendMerged(runs, isFinished ? [from, to, archived, 0] : [from, to, state, count])
    nextOffset = to + 1
  }
  let index = 0
  for (const changed of patch.runs) {
    for (; index < current.runs.length; index++) {
      append(current.runs[index]!, changed[0])
      if (current.runs[index]![1] > changed[1]) break
    }
    append(changed)
  }
  for (; index < current.runs.length; index++) append(current.runs[index]!)
  const [head] = runs
  if (head?.[0] !== startOffset || head[2] !== archived) return { startOffset, runs }
  return { startOffset: head[1] + 1, runs: runs.slice(1) }
}

/** Returns a share-partition's progress with finished records in an unfinished state again. */
export function reopenProgress(current: ShareProgress, run: StateRun): ShareProgress {
  const startOffset = Math.min(current.startOffset, run[0])
  const finished: StateRun[] =
    startOffset < current.startOffset ? [[startOffset, current.startOffset - 1, archived, 0]] : []
  return patchProgress({ startOffset, runs: finished.concat(current.runs) }, { startOffset, runs: [run] })
}

function appendMerged(runs: StateRun[], run: StateRun): void {
  const previous = runs.at(-1)
  if (previous?.[1] === run[0] - 1 && previous[2] === run[2] && previous[3] === run[3])
    runs[runs.length - 1] = [previous[0], run[1], run[2], run[3]]
  else runs.push(run)
}

/** Returns a share-partition's progress without the offsets from `endOffset` on. */
export function truncateProgress({ startOffset, runs }: ShareProgress, endOffset: number): ShareProgress {
  return {
    startOffset: Math.min(startOffset, endOffset),
    runs: runs
      .filter(([first]) => first < endOffset)
      .map(([first, last, state, count]) => [first, Math.min(last, endOffset - 1), state, count]),
  }
}

/** Counts the offsets in [fromOffset, endOffset) that a share group has not finished (KIP-1226). */
export function lagOf({ startOffset, runs }: ShareProgress, fromOffset: number, endOffset: number): number {
  const from = Math.max(startOffset, fromOffset)
  let lag = Math.max(0, endOffset - from)
  for (const [first, last, state] of runs)
    if (state === archived) lag -= Math.max(0, Math.min(last + 1, endOffset) - Math.max(first, from))
  return lag
}
