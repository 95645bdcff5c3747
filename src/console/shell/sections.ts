import type { Section } from '../lib/section.ts'
import { ACCESS_SECTION } from '../pages/access/section.tsx'
import { CLUSTER_SECTION } from '../pages/cluster/section.tsx'
import { COUNTERS_SECTION } from '../pages/counters/section.tsx'
import { DEAD_LETTERS_SECTION } from '../pages/dead-letters/section.tsx'
import { DELAYED_SECTION } from '../pages/delayed/section.tsx'
import { ERASURES_SECTION } from '../pages/erasures/section.tsx'
import { GROUPS_SECTION } from '../pages/groups/section.tsx'
import { KEYSPACE_SECTION } from '../pages/keyspace/section.tsx'
import { LIMITS_SECTION } from '../pages/limits/section.tsx'
import { LINKS_SECTION } from '../pages/links/section.tsx'
import { LOCKS_SECTION } from '../pages/locks/section.tsx'
import { OUTBOXES_SECTION } from '../pages/outboxes/section.tsx'
import { OVERVIEW_SECTION } from '../pages/overview/section.tsx'
import { QUEUES_SECTION } from '../pages/queues/section.tsx'
import { SCHEDULES_SECTION } from '../pages/schedules/section.tsx'
import { TOPICS_SECTION } from '../pages/topics/section.tsx'
import { WEBHOOKS_SECTION } from '../pages/webhooks/section.tsx'

/** The groups of links in the sidebar, from top to bottom. */
export const NAVIGATION = [
  { heading: '', sections: [OVERVIEW_SECTION, DEAD_LETTERS_SECTION] },
  { heading: 'Streaming', sections: [TOPICS_SECTION, GROUPS_SECTION, DELAYED_SECTION] },
  {
    heading: 'Services',
    sections: [
      WEBHOOKS_SECTION,
      QUEUES_SECTION,
      SCHEDULES_SECTION,
      LIMITS_SECTION,
      COUNTERS_SECTION,
      LOCKS_SECTION,
      KEYSPACE_SECTION,
      OUTBOXES_SECTION,
    ],
  },
  { heading: 'Administration', sections: [CLUSTER_SECTION, LINKS_SECTION, ERASURES_SECTION, ACCESS_SECTION] },
]

export const SECTIONS: readonly Section[] = NAVIGATION.flatMap(({ sections }) => sections)
