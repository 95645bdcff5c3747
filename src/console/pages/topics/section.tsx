import { Layers } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { findTopics } from './topic-field.tsx'
import { TopicList } from './topic-list.tsx'
import { TopicPage } from './topic-page.tsx'

export const TOPICS_SECTION: Section = {
  path: 'topics',
  label: 'Topics',
  icon: Layers,
  View: ({ segments: [topic] }) => (topic ? <TopicPage topic={topic} /> : <TopicList />),
  search: findTopics,
}
