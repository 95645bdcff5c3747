import { Packr } from 'msgpackr'

/**
 * A frame: length uint32 (of what follows) · kind uint8 · byte length of the control part uint32 · control part (MessagePack array) ·
 * raw bytes.
 */
export const LENGTH_BYTES = 4
export const HEAD_BYTES = 9
export const CONTROL_BYTES_MAX = 1024 * 1024

/** Kinds that the transport itself speaks. Those of its users begin at FIRST_FREE_KIND. */
export const OWN_KINDS = {
  hello: 1,
  proof: 2,
  refusal: 3,
  /** The first frame on both connections of a pair, from who has made them: both are there. */
  open: 4,
  /** Nothing was said for a while. */
  alive: 5,
  request: 6,
  reply: 7,
  failure: 8,
  /** A message of a tunnel between two brokers that have no direct connection; see Relays. */
  relayed: 9,
} as const
export const FIRST_FREE_KIND = 16

/** One message between two brokers. `bytes` are the receiver's to keep. */
export interface Frame {
  readonly kind: number
  readonly fields: readonly unknown[]
  readonly bytes: Buffer
  /** May be called, once, by whoever is done with `bytes`: their memory is used again. null: it is shared with other frames. */
  readonly release: (() => void) | null
}

/** A stream that breaks the rules of frames: nothing more can be read from it. */
export class FrameError extends Error {
  override readonly name = 'FrameError'
}

/** Of control parts. Bytes in them are copied, so that they hold no other memory. */
export const packr = new Packr({ useRecords: false, copyBuffers: true, int64AsType: 'number' })
