/**
 * The four SCRAM messages (RFC 5802, section 7), without channel binding:
 *
 *     client first   n,[a=AUTHZID],n=USER,r=NONCE[,EXTENSION…]
 *     server first   r=NONCE+SERVERNONCE,s=SALT,i=ITERATIONS
 *     client final   c=BASE64 of the client's header,r=NONCE+SERVERNONCE,p=PROOF
 *     server final   v=SIGNATURE
 *
 * Both sides sign the exact text of the first three messages, so the original text is preserved. The parsers
 * return null for a malformed message.
 */

/** A SCRAM client-first message. */
export interface ClientFirst {
  /** The GS2 header, such as `n,,`, which the client repeats in its final message. */
  readonly header: string
  /** The identity that the client requests to act as, or null to act as `user`. */
  readonly authorizationId: string | null
  /** The message text after the GS2 header. Both sides sign this text. */
  readonly bare: string
  readonly user: string
  readonly nonce: string
  /** If true, `user` is a delegation token's ID and the password is the token's HMAC (KIP-48). */
  readonly isToken: boolean
}

/** A SCRAM server-first message. */
interface ServerFirst {
  /** The client's nonce followed by the server's nonce. */
  readonly nonce: string
  readonly salt: Buffer
  readonly iterations: number
}

/** A SCRAM client-final message. */
interface ClientFinal {
  readonly header: string
  readonly nonce: string
  /** The message text before the proof. Both sides sign this text. */
  readonly withoutProof: string
  readonly proof: Buffer
}

const CLIENT_FIRST =
  /^(n,(?:a=((?:[^\0=,]|=2C|=3D)+))?,)((?:m=[^\0,]+,)?n=((?:[^\0=,]|=2C|=3D)+),r=([\x21-\x2b\x2d-\x7e]+)((?:,[A-Za-z]+=[^\0,]+)*))$/
const SERVER_FIRST =
  /^r=([\x21-\x2b\x2d-\x7e]+),s=([A-Za-z0-9+/]*={0,2}),i=([1-9][0-9]{0,8})(?:,[A-Za-z]+=[^\0,]+)*$/
const CLIENT_FINAL =
  /^(c=([A-Za-z0-9+/]+={0,2}),r=([\x21-\x2b\x2d-\x7e]+)(?:,[A-Za-z]+=[^\0,]+)*),p=([A-Za-z0-9+/]+={0,2})$/
const SERVER_FINAL = /^v=([A-Za-z0-9+/]+={0,2})(?:,[A-Za-z]+=[^\0,]+)*$/
const TOKEN_EXTENSION = 'tokenauth=true'

/**
 * The maximum size of a SCRAM message. Longer messages are rejected without parsing. Real names and nonces
 * are far shorter.
 */
const MESSAGE_BYTES_MAX = 16_384

/** Builds the SCRAM client-first message for a user or a delegation token. */
export function createClientFirst(user: string, nonce: string, isToken: boolean): ClientFirst {
  const escaped = user.replaceAll('=', '=3D').replaceAll(',', '=2C')
  const bare = `n=${escaped},r=${nonce}${isToken ? `,${TOKEN_EXTENSION}` : ''}`
  return { header: 'n,,', authorizationId: null, bare, user, nonce, isToken }
}

/** Parses a SCRAM client-first message, or returns null if it is malformed. */
export function parseClientFirst(message: Buffer): ClientFirst | null {
  const match = matchMessage(CLIENT_FIRST, message)
  if (match === null) return null
  const [, header, authorizationId, bare, user, nonce, extensions] = match
  return {
    header: header!,
    authorizationId: authorizationId === undefined ? null : unescapeName(authorizationId),
    bare: bare!,
    user: unescapeName(user!),
    nonce: nonce!,
    isToken: extensions!.split(',').some((extension) => extension.toLowerCase() === TOKEN_EXTENSION),
  }
}

/** Returns the text of a SCRAM server-first message. */
export function formatServerFirst({ nonce, salt, iterations }: ServerFirst): string {
  return `r=${nonce},s=${salt.toString('base64')},i=${iterations}`
}

/** Parses a SCRAM server-first message, or returns null if it is malformed. */
export function parseServerFirst(message: Buffer): ServerFirst | null {
  const match = matchMessage(SERVER_FIRST, message)
  if (match === null) return null
  const [, nonce, salt, iterations] = match
  return { nonce: nonce!, salt: Buffer.from(salt!, 'base64'), iterations: Number(iterations) }
}

/** Returns the signed part of the SCRAM client-final message, which is everything before the proof. */
export function clientFinalWithoutProof(header: string, nonce: string): string {
  return `c=${Buffer.from(header).toString('base64')},r=${nonce}`
}

/** Parses a SCRAM client-final message, or returns null if it is malformed. */
export function parseClientFinal(message: Buffer): ClientFinal | null {
  const match = matchMessage(CLIENT_FINAL, message)
  if (match === null) return null
  const [, withoutProof, header, nonce, proof] = match
  return {
    header: Buffer.from(header!, 'base64').toString(),
    nonce: nonce!,
    withoutProof: withoutProof!,
    proof: Buffer.from(proof!, 'base64'),
  }
}

/**
 * Returns the signature in a SCRAM server-final message, or null if the message reports an error or is
 * malformed.
 */
export function parseServerFinal(message: Buffer): Buffer | null {
  const signature = matchMessage(SERVER_FINAL, message)?.[1]
  return signature === undefined ? null : Buffer.from(signature, 'base64')
}

function matchMessage(pattern: RegExp, message: Buffer): RegExpExecArray | null {
  return message.length > MESSAGE_BYTES_MAX ? null : pattern.exec(message.toString())
}

function unescapeName(name: string): string {
  return name.replaceAll('=2C', ',').replaceAll('=3D', '=')
}
