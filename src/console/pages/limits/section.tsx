import { Gauge } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const LIMITS_SECTION: Section = {
  path: 'limits',
  label: 'Rate limits',
  icon: Gauge,
  View: () => <Page title="Rate limits">{null}</Page>,
}
