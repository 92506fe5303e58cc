/** The descriptions of the kinds and policies, which the server embeds in the script. */
declare module "registry.json" {
  const registry: {
    kinds: import("./registry.ts").Kind[];
    policies: import("./registry.ts").Policy[];
    safeNamespace: import("./registry.ts").Resource;
  };
  export default registry;
}

/** The API that modules can use, read from the TypeScript declarations. */
declare module "declarations.json" {
  interface Declared {
    name: string;
    text: string;
    help?: string;
  }
  const declarations: {
    types: Record<string, { extends?: string[]; omits?: string[]; members: Declared[] }>;
    modules: Record<string, Declared[]>;
    globals: Declared[];
    hooks: Declared[];
  };
  export default declarations;
}
