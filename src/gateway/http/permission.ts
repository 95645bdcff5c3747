import { Readable } from 'node:stream'
import { CLUSTER_NAME } from '../../base/access.ts'
import { notAllowed } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRequest, HttpRoute } from '../../base/http-route.ts'
import { lackingOf, MAY_ALL, type Right } from '../../base/rights.ts'

/** The refusal of a client that lacks a right which the route takes; null: it has all of them. */
export function refusalOf(route: HttpRoute, request: HttpRequest): HttpAnswer | null {
  if (request.may === MAY_ALL) return null
  if (route.notesChanges === true && lackingOf(request.sees, rightsFor(route, request)) === null) return null
  const lacking = lackingOf(request.may, rightsFor(route, request))
  return lacking === null ? null : notAllowed(request, lacking)
}

/** Returns the error response if the client lost a permission while its long poll was waiting, otherwise null. */
export function refusalAfterWait(route: HttpRoute, request: HttpRequest): HttpAnswer | null {
  if (route.waits === undefined || request.may === MAY_ALL) return null
  // An allowed request has been audited already.
  return lackingOf(request.sees, rightsFor(route, request)) === null ? null : refusalOf(route, request)
}

/** An answer that ends, where it is a stream, before the first piece that its client may not have any more. */
export function whileAllowed(route: HttpRoute, request: HttpRequest, answer: HttpAnswer): HttpAnswer {
  const { body } = answer
  if (request.may === MAY_ALL || !(body instanceof Readable)) return answer
  const rights = [...rightsFor(route, request)]
  // The pieces themselves end no sooner than the next one comes.
  request.aborted.addEventListener('abort', () => body.destroy(), { once: true })
  const pieces = piecesOf(body, () => lackingOf(request.may, rights) === null)
  return { ...answer, body: Readable.from(pieces, { objectMode: false }) }
}

async function* piecesOf(body: Readable, isAllowed: () => boolean): AsyncGenerator<unknown> {
  try {
    // Else it would be destroyed by an error.
    for await (const piece of body.iterator({ destroyOnReturn: false })) {
      if (!isAllowed()) return
      yield piece
    }
  } finally {
    body.destroy()
  }
}

function* rightsFor({ needs, needsToo }: HttpRoute, request: HttpRequest): Generator<Right> {
  if (typeof needs === 'object') {
    const { operation, type } = needs
    const name = type === 'cluster' ? CLUSTER_NAME : (request.parameters[needs.by] ?? request.query[needs.by])
    yield { operation, type, name: name ?? '' }
  }
  // Whoever names a lock learns whether it was given to somebody else.
  if (request.fence !== undefined) yield { operation: 'write', type: 'lock', name: request.fence.lock }
  if (needsToo !== undefined) yield* needsToo(request)
}
