import { bundleSources } from "./bundles.mjs";

export default (_globalConfig, { cacheDirectory }) => bundleSources(cacheDirectory);
