// What portal.ts sends to the page.

export interface Account {
  person: string;
  consumer: string;
  plan?: string;
  suspended: boolean;
  maxKeys: number;
  keys: Key[];
  quotas: Quota[];
}

export interface Key {
  name: string;
  version: number;
  label: string;
  createdAt: string;
  expiresAt?: string;
  lastUsed?: string;
}

export interface Quota {
  window: string;
  /** What is counted, if not requests. */
  count?: string;
  /** An unlimited plan has none. */
  limit?: number;
  used: number;
  reset?: string;
}
