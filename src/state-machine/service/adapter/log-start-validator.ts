import type { InternalEvent } from './adapter-event.ts'

/**
 * Distinguishes a service log that was trimmed after a checkpoint from one that has lost its start. Each
 * checkpoint ends with an event that holds its first offset. A log is complete if it starts at 0, or at or
 * before such an offset.
 */
export class LogStartValidator {
  #checkpointOffset = 0
  #acceptedOffset = 0

  apply(event: InternalEvent): void {
    if (event.kind === 'checkpoint')
      this.#checkpointOffset = Math.max(this.#checkpointOffset, event.startOffset)
  }

  /**
   * Returns true if a replay from `startOffset` has restored the complete state, or the operator has accepted
   * the loss.
   */
  isComplete(startOffset: number): boolean {
    return startOffset <= Math.max(this.#checkpointOffset, this.#acceptedOffset)
  }

  acceptLossBefore(startOffset: number): void {
    this.#acceptedOffset = startOffset
  }

  /**
   * Returns the event that records the operator's acceptance of lost records, unless the log already has it.
   */
  acceptanceEvents(): readonly InternalEvent[] {
    const startOffset = this.#acceptedOffset
    return startOffset > this.#checkpointOffset ? [{ kind: 'checkpoint', startOffset }] : []
  }
}
