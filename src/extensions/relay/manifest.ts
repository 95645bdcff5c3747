import type { HostingManifest } from '../../state-machine/service/define-service.ts'

/** The service that writes the records and webhook events of applications' outbox tables to their topics. */
export const relayManifest = {
  name: 'relay',
  partitionCount: 1,
  memoryWeight: 2,
  openApiTags: [
    {
      name: 'Outbox',
      description:
        'Apply the rows of a transactional outbox exactly once. `millrace outbox relay` uses these operations.',
    },
  ],
  memorySplit: { responses: 0, fences: 10, output: 90 },
  copiesRecords: true,
} satisfies HostingManifest
