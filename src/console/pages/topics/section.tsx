import { Layers } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { RecordPage } from '../records/record-view.tsx'
import { findTopics } from './topic-field.tsx'
import { TopicList } from './topic-list.tsx'
import { TopicPage } from './topic-page.tsx'

export const TOPICS_SECTION: Section = {
  path: 'topics',
  label: 'Topics',
  icon: Layers,
  features: ['topics'],
  pagePermission: (topic, records) => [records ? 'read' : 'describe', 'topic', topic],
  View({ segments: [topic, , partition, offset] }) {
    if (!topic) return <TopicList />
    if (offset === undefined) return <TopicPage topic={topic} />
    return <RecordPage topic={topic} partition={Number(partition)} offset={Number(offset)} />
  },
  search: findTopics,
}
