import { Hourglass } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const DELAYED_SECTION: Section = {
  path: 'delayed',
  label: 'Delayed records',
  icon: Hourglass,
  View: () => <Page title="Delayed records">{null}</Page>,
}
