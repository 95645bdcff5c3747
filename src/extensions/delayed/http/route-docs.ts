const EXAMPLE_RECORD = {
  schedule_id: 'reminder-42',
  partition: 0,
  offset: 17,
  scheduled_for: '2026-12-24T18:00:00.000Z',
}

/** Summaries, descriptions and examples of the delayed record operations in the OpenAPI document. */
export const DELAYED_ROUTE_DOCS = {
  listDelayed: {
    summary: 'List pending delayed records',
    description:
      'Returns the partition, offset and due time of each undelivered record in a delay topic (which holds records until they are due), and their total count.',
    example: {
      parameters: { topic: 'delay.orders' },
      response: { waiting: 1, records: [EXAMPLE_RECORD], next: null },
    },
  },
  cancelDelayed: {
    summary: 'Cancel a delayed record',
    description:
      'Cancels a pending delayed record so that it is never delivered. Fails with 404 if no pending record has this ID, for example because it was already delivered.',
    example: {
      parameters: { topic: 'delay.orders', schedule_id: 'reminder-42' },
      response: { schedule_id: 'reminder-42' },
    },
  },
} as const
