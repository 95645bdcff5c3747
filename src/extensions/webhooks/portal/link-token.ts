import { createHash } from 'node:crypto'
import type { Environment } from '../../../base/environment.ts'

const SECRET_BYTES = 32
const LINK_ID_LENGTH = 32
/** Matches `TENANT~SECRET`. The tenant selects the partition that stores the link. */
const TOKEN = /^([\w.-]{1,200})~[\w-]{43}$/

/** Returns a new token for a portal link, and the ID under which the link is stored. */
export function createLinkToken(tenant: string, environment: Environment) {
  const token = `${tenant}~${environment.randomBytes(SECRET_BYTES).toString('base64url')}`
  return { token, linkId: linkIdOf(token) }
}

/** Returns where the link of a token is stored, or null if the token is malformed. */
export function parseLinkToken(token: string): { readonly tenant: string; readonly linkId: string } | null {
  const tenant = TOKEN.exec(token)?.[1]
  return tenant === undefined ? null : { tenant, linkId: linkIdOf(token) }
}

function linkIdOf(token: string): string {
  return createHash('sha256').update(token).digest('hex').slice(0, LINK_ID_LENGTH)
}
