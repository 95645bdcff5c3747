/** The records in which a leader stores sessions below feature level 2, because the previous release reads them. */

import type { EventCodec } from '../../state-machine.ts'
import { requestOfKey, type SessionEvent, SLOT_PREFIX } from './session.ts'

/** The feature level from which all sessions have one format. */
export const SESSIONS_LEVEL = 2

/** The codec of a service that stored its sessions of the type `broker` or `items` in its own records. */
export interface LegacySessionCodec<Event> extends EventCodec<Event> {
  encodeSession?(session: SessionEvent): ReturnType<EventCodec<Event>['encode']>
  /** Returns null for any other record. `event` is the result of `decode`. */
  decodeSession?(event: Event | null, key: Buffer | null, value: Buffer | null): SessionEvent | null
}

/** The fields of a session that an old record may lack. */
export const LEGACY_SESSION = {
  kind: 'session',
  user: '',
  sequence: 0,
  atMs: 0,
  timeline: 0,
  isLegacy: true,
} as const

type ReplyFields = [type: 6, key: string, requestHash: string, atMs: number, reply: unknown, user: string]

/** Returns the fields of the internal event that stores the reply to a key or in a slot. */
export function encodeLegacyReply({ type, user, sender, atMs, replies }: SessionEvent): ReplyFields {
  const [part, requestHash, reply] = replies[0]!
  const key = type === 'slot' ? `${SLOT_PREFIX}${sender}:${part}` : part
  return [6, key, requestHash, atMs, reply, user]
}

/** Reverses `encodeLegacyReply`. */
export function decodeLegacyReply(fields: unknown[]): SessionEvent {
  const [, key, requestHash, atMs, reply, user] = fields as ReplyFields
  const { type, sender, sequence, part } = requestOfKey(user, { key, requestHash })
  return { ...LEGACY_SESSION, type, user, sender, sequence, atMs, replies: [[part, requestHash, reply]] }
}
