/** A client action or result. A history lists these in the order in which the harness observed them. */
export type CrashEvent =
  | RecordEvent<'sent'>
  | (RecordEvent<'acked'> & { /** -1 if the broker returned no offset. */ readonly offset: number })
  | (RecordEvent<'failed'> & { readonly error: string })
  | (RecordEvent<'consumed'> & { readonly offset: number })
  | { readonly kind: 'commit-sent' | 'commit-acked'; readonly partition: number; readonly offset: number }
  | {
      readonly kind: 'commit-read'
      readonly partition: number
      /** -1 if no offset is committed. */
      readonly offset: number
      /** The length of the history when the request was sent. */
      readonly requestedAt: number
    }
  | { readonly kind: 'killed'; readonly round: number }
  /** A client exited unexpectedly. */
  | { readonly kind: 'client-ended'; readonly client: string; readonly reason: string }

interface RecordEvent<Kind extends string> {
  readonly kind: Kind
  readonly producer: string
  readonly partition: number
  /** Counts from 0 for each producer and partition. */
  readonly sequence: number
}

/** A record in the final log. `written` is null if the value is corrupt. */
export interface FinalRecord {
  readonly offset: number
  readonly written: WrittenValue | null
}

/** The identity of a record, as encoded in its value. */
export interface WrittenValue {
  readonly producer: string
  readonly partition: number
  readonly sequence: number
}

const PADDING_BYTES_MAX = 900
const KEYS = 40

/** Encodes a record's identity, followed by padding that depends on the sequence number. */
export function writeValue({ producer, partition, sequence }: WrittenValue): string {
  return `${producer}:${partition}:${sequence}:${padding(sequence)}`
}

/** Returns one of a few keys that all producers and partitions share. A fifth of them start with '-'. */
export function writeKey({ sequence }: WrittenValue): string {
  return `${sequence % 5 === 4 ? '-' : ''}w${sequence % KEYS}`
}

/** Parses the output of `writeValue`. Returns null for any other text. */
export function parseValue(text: string): WrittenValue | null {
  const match = /^([a-z]+):(\d+):(\d+):(x*)$/.exec(text)
  if (match === null) return null
  const sequence = Number(match[3])
  if (match[4] !== padding(sequence)) return null
  return { producer: match[1]!, partition: Number(match[2]), sequence }
}

function padding(sequence: number): string {
  return 'x'.repeat((sequence * 37) % PADDING_BYTES_MAX)
}
