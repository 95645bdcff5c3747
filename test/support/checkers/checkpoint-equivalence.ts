import { expect } from 'vitest'

/** The state machine methods that checkpointing needs. */
interface Checkpointable<Event> {
  apply(event: Event): void
  checkpoint(): Iterator<Event | null, void>
}

/**
 * Applies `events` to a state machine, and starts a checkpoint at index `start`, emitting `slice` checkpoint
 * events before each later event. Returns that machine and one replayed from `start` alone. The two must be
 * equivalent.
 */
export function replayFromCheckpoint<Event, Machine extends Checkpointable<Event>>(
  create: () => Machine,
  events: readonly Event[],
  start: number,
  slice: number,
): { readonly original: Machine; readonly replayed: Machine } {
  const original = create()
  const replayed = create()
  for (const event of events.slice(0, start)) original.apply(event)
  const state = original.checkpoint()
  const emit = (count: number): void => {
    for (let emitted = 0; emitted < count; emitted++) {
      const next = state.next()
      if (next.done === true) return
      // As in the runtime, checkpoint events are not applied to the machine that emits them.
      if (next.value !== null) replayed.apply(next.value)
    }
  }
  for (const event of events.slice(start)) {
    emit(slice)
    original.apply(event)
    replayed.apply(event)
  }
  emit(Number.POSITIVE_INFINITY)
  return { original, replayed }
}

/**
 * Asserts that replay restores the same state wherever in `events` a checkpoint starts. `observe` must return
 * all state that commands and queries can reveal, or an omission from the checkpoint goes undetected.
 */
export function expectCheckpointEquivalence<Event, Machine extends Checkpointable<Event>>(
  create: () => Machine,
  events: readonly Event[],
  observe: (machine: Machine) => unknown,
): void {
  for (let start = 0; start <= events.length; start++)
    for (const slice of [0, 1, 3]) {
      const { original, replayed } = replayFromCheckpoint<Event, Machine>(create, events, start, slice)
      expect(observe(replayed), `checkpoint from event ${start}, in slices of ${slice}`).toEqual(
        observe(original),
      )
    }
}
