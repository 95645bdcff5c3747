import { Packr } from 'msgpackr'
import type { EventCodec } from '../state-machine.ts'

const packr = new Packr({ useRecords: false })

/**
 * Returns a codec that stores each event, a plain object, as a MessagePack map. Older releases ignore fields
 * that a newer release adds.
 */
export function messagePackCodec<Event extends object>(): EventCodec<Event> {
  return {
    encode: (event) => ({ key: null, value: packr.pack(event) }),
    decode: (_key, value) => (value === null ? null : (packr.unpack(Buffer.from(value)) as Event)),
  }
}
