import { Hash } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const COUNTERS_SECTION: Section = {
  path: 'counters',
  label: 'Counters',
  icon: Hash,
  View: () => <Page title="Counters">{null}</Page>,
}
