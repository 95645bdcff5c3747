import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import { arrayOf, nullableString, object, string } from '../../../endpoint/json-schemas.ts'
import type { AdminContext } from '../admin-route.ts'
import { PAGE_FIELDS, searchQuery, selectPage } from '../name-page.ts'

const TARGET_CONFIG = 'delayed.target'

const DELAY_TOPIC = object('DelayTopic', {
  description: 'A topic that holds records until they are due.',
  properties: {
    name: string('The topic name.'),
    target: nullableString(
      'The topic that receives the records. Null if you may not describe the configs of the delay topic.',
    ),
  },
})

/** The route that lists delay topics. The delayed records service has the routes for their records. */
export const DELAY_TOPIC_ROUTES = {
  listDelayTopics: defineRoute('GET', '/v1/delayed', {
    summary: 'List delay topics',
    description: 'Returns the topics that have the config `delayed.target` and that you may read.',
    example: { response: { topics: [{ name: 'delay.orders', target: 'orders' }], total: 1, next: null } },
    requires: 'authentication',
    query: searchQuery('delay topics'),
    responseSchemas: {
      200: object('DelayTopicPage', {
        description: 'A page of delay topics.',
        properties: { topics: arrayOf(DELAY_TOPIC, 'The topics, sorted by name.'), ...PAGE_FIELDS },
      }),
    },
    async handle({ query, isVisible }, { backend }: AdminContext) {
      const { items, ...page } = await selectPage(
        backend.environment,
        backend.topics,
        query,
        ({ name, configs }) => Boolean(configs.get(TARGET_CONFIG)) && isVisible('read', 'topic', name),
      )
      const topics = items.map(({ name, configs }) => ({
        name,
        target: (isVisible('describe-configs', 'topic', name) && configs.get(TARGET_CONFIG)) || null,
      }))
      return jsonResponse(200, { topics, ...page })
    },
  }),
}
