import { type HttpRequest, type HttpRoute, type JsonSchema, jsonAnswer } from '../../../base/http-route.ts'
import { NEXT_PAGE, object, pageQuery } from '../../../base/json-shapes.ts'
import { isRefused } from '../../../machine/answers.ts'
import { allowedPage, cutPage } from '../../../machine/system/allowed-page.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { Counters } from '../counters.ts'
import { refusedProblem } from '../problem.ts'
import { DOCS } from '../route-docs.ts'
import { OF_EVERY } from '../routes.ts'
import { SETTINGS } from '../settings/shapes.ts'
import { NAMESPACE_PARAMETER } from '../shapes.ts'
import type { ListedNamespace } from './namespace-page.ts'

/** A page of namespaces. */
const NAMESPACES: JsonSchema = {
  title: 'NamespacePage',
  ...object(
    {
      namespaces: {
        type: 'array',
        items: {
          title: 'CounterNamespace',
          ...object(
            {
              name: NAMESPACE_PARAMETER['namespace']!,
              counters: {
                type: 'integer',
                minimum: 0,
                description: 'The number of counters in the namespace.',
              },
              settings: SETTINGS,
            },
            ['name', 'counters'],
          ),
        },
        description: 'The counter namespaces, sorted by name.',
      },
      next: NEXT_PAGE,
    },
    ['namespaces', 'next'],
  ),
  description: 'A page of counter namespaces, including those that have settings but no counters.',
}

/** The HTTP route that lists the namespaces of counters; see docs/guides/counters.md. */
export function namespacesRoute(port: RoutePort<CounterCommand, CounterReply, CounterQuery>): HttpRoute {
  const counters = new Counters(port)
  return {
    method: 'GET',
    path: '/v1/counters',
    ...OF_EVERY,
    needs: 'admission',
    operation: 'listNamespaces',
    ...DOCS.listNamespaces,
    query: pageQuery('namespaces'),
    answers: { 200: NAMESPACES },
    handle: (request) => list(counters, request),
  }
}

function nameOf({ name }: ListedNamespace): string {
  return name
}

async function list(counters: Counters, request: HttpRequest) {
  const { query, sees } = request
  const page = { prefix: query['prefix']!, after: query['cursor']!, limit: Number(query['limit']) }
  const found = await allowedPage(page, {
    read: async (asked) =>
      cutPage(await counters.namespaces({ ...asked, limit: asked.limit + 1 }, request), asked.limit, nameOf),
    nameOf,
    isAllowed: (name) => sees('describe', 'counter', name),
  })
  if (isRefused(found)) return refusedProblem(found)
  return jsonAnswer(200, {
    namespaces: found.items.map(({ name, count, settings }) => ({
      name,
      counters: count,
      ...(settings === null ? {} : { settings }),
    })),
    next: found.next,
  })
}
