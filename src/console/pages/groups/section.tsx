import { Users } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const GROUPS_SECTION: Section = {
  path: 'groups',
  label: 'Consumer groups',
  icon: Users,
  View: () => <Page title="Consumer groups">{null}</Page>,
}
