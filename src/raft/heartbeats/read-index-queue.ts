import { getOrCreate } from '../../base/collections.ts'
import type { LeaderQuorum } from './leader-quorum.ts'

/**
 * Receives whether a quorum confirmed that the local replica was the leader at the time of the ReadIndex
 * request.
 */
export type ReadIndexCallback = (isLeader: boolean) => void

interface ReadIndexRequest {
  readonly sequence: number
  readonly callback: ReadIndexCallback
}

/**
 * The pending requests to confirm that a local replica is still the leader (ReadIndex, Raft thesis §6.4). A
 * request completes when a quorum acknowledges heartbeats sent after it. All groups and requests of one event
 * loop iteration share those heartbeats.
 */
export class ReadIndexQueue {
  readonly #pending = new Map<LeaderQuorum, ReadIndexRequest[]>()
  #lastSequence = 0

  /** The sequence number of the latest request. */
  get lastSequence(): number {
    return this.#lastSequence
  }

  get hasPending(): boolean {
    return this.#pending.size > 0
  }

  /** Adds a request. Calls back synchronously if the leader alone is a quorum. */
  add(group: LeaderQuorum, callback: ReadIndexCallback): void {
    getOrCreate(this.#pending, group, () => []).push({ sequence: ++this.#lastSequence, callback })
    this.advance(group)
  }

  /** Completes the group's requests that a quorum has confirmed. */
  advance(group: LeaderQuorum): void {
    const requests = this.#pending.get(group)
    if (requests === undefined) return
    let count = 0
    while (count < requests.length && group.isReadConfirmed(requests[count]!.sequence)) count++
    const confirmed = requests.splice(0, count)
    if (requests.length === 0) this.#pending.delete(group)
    for (const { callback } of confirmed) callback(true)
  }

  /** Completes the confirmed requests of all groups. Call after a heartbeat response. */
  advanceAll(): void {
    for (const group of [...this.#pending.keys()]) this.advance(group)
  }

  /** Fails the group's pending requests because the local replica has lost leadership. */
  fail(group: LeaderQuorum): void {
    const requests = this.#pending.get(group) ?? []
    this.#pending.delete(group)
    for (const { callback } of requests) callback(false)
  }
}
