import { Packr } from 'msgpackr'

/**
 * The size of an inter-broker frame's length field. The frame layout is: length of the remainder (uint32),
 * kind (uint8), header length (uint32), header (MessagePack array), raw payload.
 */
export const LENGTH_BYTES = 4
export const FRAME_PREFIX_BYTES = 9
export const FRAME_HEADER_BYTES_MAX = 1024 * 1024

/**
 * The frame kinds reserved for the inter-broker transport. Application kinds start at
 * APPLICATION_FRAME_KIND_MIN.
 */
export const TRANSPORT_FRAME_KINDS = {
  hello: 1,
  proof: 2,
  rejection: 3,
  /** Sent first on both connections of a pair by the dialing broker, once both are established. */
  open: 4,
  /**
   * The kind of frame sent on an otherwise idle inter-broker connection, to show that the sender is alive.
   */
  keepalive: 5,
  request: 6,
  response: 7,
  failure: 8,
  /** A message of a tunnel between two brokers that have no direct connection; see Relays. */
  relayed: 9,
  /** A part of a large request or response; see PeerRequests. */
  part: 10,
} as const
export const APPLICATION_FRAME_KIND_MIN = 16

/** One inter-broker message: a kind, header fields and a raw payload. The receiver may retain `bytes`. */
export interface Frame {
  readonly kind: number
  readonly fields: readonly unknown[]
  readonly bytes: Buffer
  /**
   * Recycles the memory of `bytes`. Call at most once, after their last use. Null if the memory is shared
   * with other frames.
   */
  readonly release: (() => void) | null
}

/** The peer violated the inter-broker framing protocol, so nothing more can be read from the connection. */
export class FrameError extends Error {
  override readonly name = 'FrameError'
}

/**
 * The MessagePack codec for inter-broker frames. Decoded Buffers are copies, so they do not keep the read
 * buffer alive.
 */
export const packr = new Packr({ useRecords: false, copyBuffers: true, int64AsType: 'number' })
