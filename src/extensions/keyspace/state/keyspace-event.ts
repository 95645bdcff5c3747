import type { LegacySessionCodec } from '../../../state-machine/service/requests/legacy-sessions.ts'
import { BATCH_RECEIPTS } from './legacy-receipts.ts'

/** Changes to keys, in the format of `KeyStore`. */
export type KeyspaceEvent = Buffer

/** A record without a key holds changes. */
export const keyspaceCodec: LegacySessionCodec<KeyspaceEvent> = {
  encode: (event) => ({ key: null, value: event }),
  decode: (key, value) => (key === null ? value : null),
  ...BATCH_RECEIPTS,
}
