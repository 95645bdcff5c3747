import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { ANONYMOUS, type Principal } from '../../base/access.ts'
import { userOf } from '../../base/authorization-header.ts'
import { certificatePrincipal } from '../../base/encryption.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import { plainHost } from '../../base/plain-host.ts'
import type { Entry } from '../../base/rights.ts'
import type { ClientSlot } from '../admission/client-slot.ts'
import { problemAnswer } from './problem.ts'

/** Where both are known, browsers take the first. */
const CHALLENGE = 'Basic realm="millrace", charset="UTF-8", Bearer realm="millrace"'

const WHO =
  'send an Authorization header with a username and password (Basic), or with a JWT or API key (Bearer)'
const WRONG = 'the username, password, token or API key is invalid, expired or revoked'

/** The place where clients of the HTTP listener say who they are: with each request, or by the certificate of their connection. */
export class Entrance {
  readonly entry: Entry
  readonly #principals = new WeakMap<IncomingMessage | Socket, Principal>()

  constructor(entry: Entry) {
    this.entry = entry
  }

  /** Takes note of the user that the certificate of a connection names. */
  welcome(socket: Socket, user: string): void {
    this.#principals.set(socket, certificatePrincipal(user, socket))
  }

  /** Looks who sends a request, before anything is read of its body. null: it may be served; else its answer. */
  admit(request: IncomingMessage, slot: ClientSlot): null | Promise<HttpAnswer | null> {
    const { authenticator } = this.entry
    if (authenticator === null) return null
    const clientHost = plainHost(request.socket.remoteAddress)
    return slot
      .unlessClosed(userOf(request.headers.authorization, authenticator, clientHost))
      .then((user) => {
        if (typeof user !== 'object') return user === 'missing' ? refused(WHO) : wrongLogin()
        this.#principals.set(request, user)
        return null
      })
  }

  /** The sender of a request that was admitted. */
  principalOf(request: IncomingMessage): Principal {
    return this.#principals.get(request) ?? this.#principals.get(request.socket) ?? ANONYMOUS
  }
}

/** The answer to whoever shows what counts for nobody, or does so no longer. */
export function wrongLogin(): HttpAnswer {
  return refused(WRONG)
}

function refused(detail: string): HttpAnswer {
  const answer = problemAnswer('not-authenticated', detail)
  return { ...answer, headers: { 'www-authenticate': CHALLENGE } }
}
