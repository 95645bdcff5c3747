import { ShieldCheck } from 'lucide'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'

export const ACCESS_SECTION: Section = {
  path: 'access',
  label: 'Access',
  icon: ShieldCheck,
  View: () => <Page title="Access">{null}</Page>,
}
