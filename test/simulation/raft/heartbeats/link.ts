import type {
  CoalescedHeartbeat,
  CoalescedHeartbeatResponse,
} from '../../../../src/raft/heartbeats/coalesced-heartbeat.ts'
import type { RaftMessage } from '../../../../src/raft/messages.ts'

/** A frame between two brokers. */
export type Frame =
  | { readonly type: 'heartbeat'; readonly heartbeat: CoalescedHeartbeat }
  | { readonly type: 'reply'; readonly reply: CoalescedHeartbeatResponse }
  | { readonly type: 'message'; readonly message: RaftMessage }

interface InFlightFrame {
  readonly to: number
  readonly frame: Frame
  readonly dueMs: number
}

/**
 * The successive connections between two brokers. A connection delivers frames in order and exactly once, or
 * fails and drops those in flight. Heartbeats, their replies and votes use one channel, and replication
 * another.
 */
export class Link {
  readonly nodes: readonly [number, number]
  /** The number of the current connection. */
  connection = 0
  isOpen = false
  /** If true, frames are delayed indefinitely and neither broker sees an error. */
  isPartitioned = false
  #control: InFlightFrame[] = []
  #data: InFlightFrame[] = []

  constructor(nodes: readonly [number, number]) {
    this.nodes = nodes
  }

  other(node: number): number {
    return node === this.nodes[0] ? this.nodes[1] : this.nodes[0]
  }

  open(): void {
    this.connection++
    this.isOpen = true
  }

  disconnect(): void {
    this.isOpen = false
    this.#control = []
    this.#data = []
  }

  /** Sends a frame, or drops it if `connection` is closed. */
  send(to: number, connection: number, frame: Frame, dueMs: number): void {
    if (!this.isOpen || connection !== this.connection) return
    const isData = frame.type === 'message' && !frame.message.type.startsWith('vote')
    ;(isData ? this.#data : this.#control).push({ to, frame, dueMs })
  }

  /** Returns the next frame for a broker, or null if none has arrived. */
  receive(to: number, nowMs: number): Frame | null {
    if (this.isPartitioned) return null
    for (const channel of [this.#control, this.#data]) {
      const index = channel.findIndex((sent) => sent.to === to)
      if (index >= 0 && channel[index]!.dueMs <= nowMs) return channel.splice(index, 1)[0]!.frame
    }
    return null
  }
}
