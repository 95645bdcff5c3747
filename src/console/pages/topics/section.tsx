import { Layers } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const TOPICS_SECTION: Section = {
  path: 'topics',
  label: 'Topics',
  icon: Layers,
  View: () => <Page title="Topics">{null}</Page>,
}
