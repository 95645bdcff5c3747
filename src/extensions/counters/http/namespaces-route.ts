import { isRejected } from '../../../state-machine/pending-requests.ts'
import { readAuthorizedPage, trimPage } from '../../../state-machine/service/authorized-page.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { type HttpRequest, type HttpRoute, type JsonSchema, jsonResponse } from '../../api/http-route.ts'
import { NEXT_PAGE_SCHEMA, object, pageQuery } from '../../api/json-schemas.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import type { NamespaceSummary } from '../state/namespace-page.ts'
import { CounterRouter } from './counter-router.ts'
import { COUNTER_ROUTE_DEFAULTS } from './counter-routes.ts'
import { NAMESPACE_PARAMETER } from './counter-schemas.ts'
import { countersUnavailableProblem } from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'
import { NAMESPACE_SETTINGS_SCHEMA } from './settings-schema.ts'

const NAMESPACE_PAGE_SCHEMA: JsonSchema = {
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
              settings: NAMESPACE_SETTINGS_SCHEMA,
            },
            ['name', 'counters'],
          ),
        },
        description: 'The counter namespaces, sorted by name.',
      },
      next: NEXT_PAGE_SCHEMA,
    },
    ['namespaces', 'next'],
  ),
  description: 'A page of counter namespaces, including those that have settings but no counters.',
}

/** Returns the HTTP route that lists counter namespaces; see docs/guides/counters.md. */
export function namespacesRoute(port: RoutePort<CounterCommand, CounterReply, CounterQuery>): HttpRoute {
  const counters = new CounterRouter(port)
  return {
    method: 'GET',
    path: '/v1/counters',
    ...COUNTER_ROUTE_DEFAULTS,
    requires: 'authentication',
    operation: 'listNamespaces',
    ...COUNTER_ROUTE_DOCS.listNamespaces,
    query: pageQuery('namespaces'),
    responseSchemas: { 200: NAMESPACE_PAGE_SCHEMA },
    handle: (request) => listNamespaces(counters, request),
  }
}

function nameOf({ name }: NamespaceSummary): string {
  return name
}

async function listNamespaces(counters: CounterRouter, request: HttpRequest) {
  const { query, isVisible } = request
  const page = { prefix: query['prefix']!, after: query['cursor']!, limit: Number(query['limit']) }
  const found = await readAuthorizedPage(page, {
    read: async (requested) =>
      trimPage(
        await counters.namespaces({ ...requested, limit: requested.limit + 1 }, request),
        requested.limit,
        nameOf,
      ),
    nameOf,
    isAllowed: (name) => isVisible('describe', 'counter', name),
  })
  if (isRejected(found)) return countersUnavailableProblem(found)
  return jsonResponse(200, {
    namespaces: found.items.map(({ name, count, settings }) => ({
      name,
      counters: count,
      ...(settings === null ? {} : { settings }),
    })),
    next: found.next,
  })
}
